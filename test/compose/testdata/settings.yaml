services:
  app:
    image: 127.0.0.1:0/busybox
    user: "1000"
    command: sh -c 'echo "$$PASSED, $${ABSENT-unset}, $$OWN" >/tmp/variables; sleep 600'
    environment: [PASSED, ABSENT, OWN=$$literal]
    configs: [{ source: conf, target: /etc/app/app.conf }]
    dns_search: corp.test
    stop_signal: SIGKILL
  writer:
    image: 127.0.0.1:0/busybox
    command: sh -c 'echo written >/data/note; sleep 600'
    volumes: [/data]
    stop_signal: SIGKILL
  reader:
    image: 127.0.0.1:0/busybox
    command: sleep 600
    volumes_from: [writer]
    stop_signal: SIGKILL
configs:
  conf:
    content: mode=${PASSED:-}
