FROM busybox
CMD ["sh", "-c", "exec httpd -f -p $PORT -h /data"]
