# Neither a nor b is healthy before the other has started.
x-service: &service
  image: 127.0.0.1:0/busybox
  stop_signal: SIGKILL
services:
  a:
    <<: *service
    command: sh -c 'wget -qO- $REPORT/did/a; sleep 600'
    healthcheck: { test: wget -qO- $REPORT/after/b, interval: 1s, retries: 60 }
  b:
    <<: *service
    command: sh -c 'wget -qO- $REPORT/did/b; sleep 600'
    healthcheck: { test: wget -qO- $REPORT/after/a, interval: 1s, retries: 60 }
  last:
    <<: *service
    command: sh -c 'wget -qO- $REPORT/did/last; sleep 600'
    depends_on:
      a: { condition: service_healthy }
      b: { condition: service_healthy }
