# The migration takes a while, and exits with CODE.
services:
  migrate:
    image: 127.0.0.1:0/busybox
    command: sh -c 'sleep 3; echo ${CODE:-0} >/data/index.html; wget -qO- $REPORT/did/migrated-${CODE:-0}; exit ${CODE:-0}'
    volumes: ["data:/data"]
  web:
    image: 127.0.0.1:0/busybox
    command: sh -c 'wget -qO- $REPORT/did/web; exec httpd -f -h /data'
    ports: ["8080:80"]
    volumes: ["data:/data:ro"]
    stop_signal: SIGKILL
    depends_on:
      migrate: { condition: service_completed_successfully }
volumes:
  data:
