# Both services exit with 0. Only the one with a policy is started again, and so it measures time.
services:
  seed:
    image: busybox
    command: wget -qO- $REPORT/did/seeded
  clock:
    image: busybox
    command: sh -c 'sleep 6; wget -qO- $REPORT/did/round'
    restart: always
    stop_signal: SIGKILL
