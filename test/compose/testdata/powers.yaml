services:
  privileged:
    image: busybox
    command: sleep 600
    privileged: true
    stop_signal: SIGKILL
  other:
    image: busybox
    command: sh -c 'id -G | grep -ow 44 >/tmp/groups; sleep 600'
    devices: ["/dev/zero:/dev/extra"]
    group_add: ["44"]
    stop_signal: SIGKILL
