FROM busybox
COPY serve.sh /serve.sh
CMD ["sh", "/serve.sh"]
