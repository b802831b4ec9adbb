# The health check reports which version has answered. Each version is slow to listen, so an older one would be first.
services:
  web:
    image: 127.0.0.1:0/busybox
    command: sh -c 'sleep 3; echo $$VERSION >/tmp/index.html; exec httpd -f -h /tmp'
    environment: [VERSION]
    ports: ["8080:80"]
    stop_signal: SIGKILL
    healthcheck:
      test: answer=$$(wget -qO- http://web/) && wget -qO- $REPORT/did/$$VERSION-asked-$$answer
      interval: 1s
      retries: 60
