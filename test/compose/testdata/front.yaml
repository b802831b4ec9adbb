# A web server in front of a backend that reads PORT, in an image with a HEALTHCHECK.
services:
  web:
    image: ${IMAGE:-none}
    ports: ["8080:80"]
    environment: [REPORT]
  client:
    image: 127.0.0.1:0/busybox
    command: sh -c 'wget -qO- $REPORT/did/client; sleep 600'
    depends_on: { web: { condition: service_healthy } }
