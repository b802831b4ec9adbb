services:
  admin:
    image: 127.0.0.1:0/busybox
    command: sleep 600
    cap_add: [SYS_ADMIN]
    stop_signal: SIGKILL
  other:
    image: 127.0.0.1:0/busybox
    command: sh -c 'id -G | grep -ow 44 >/tmp/groups; sleep 600'
    devices: ["/dev/zero:/dev/extra"]
    group_add: ["44"]
    stop_signal: SIGKILL
