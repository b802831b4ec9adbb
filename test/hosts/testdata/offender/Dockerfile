FROM busybox
COPY offend /
