exec httpd -f -p "$PORT" -h /data
