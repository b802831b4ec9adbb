services:
  web:
    image: 127.0.0.1:0/busybox
    command:
      - sh
      - -c
      - |
        cd /tmp
        echo web >index.html
        /self serve-dns &
        nc -ll -p 22 -e sh -c 'echo SSH-2.0-test; cat' &
        exec httpd -f
    ports: ["2222:22", "5353:53/udp", "8080:80"]
    volumes: ["$SELF:/self:ro"]
    stop_signal: SIGKILL
