# Both services exit with 0. Only the one with a policy is started again, and so it measures time.
services:
  seed:
    image: 127.0.0.1:0/busybox
    command: wget -qO- $REPORT/did/seeded
  clock:
    image: 127.0.0.1:0/busybox
    command: sh -c 'sleep 6; wget -qO- $REPORT/did/round'
    restart: always
    stop_signal: SIGKILL
