# The proxy learns the address of its backend only when it starts.
services:
  web:
    image: 127.0.0.1:0/busybox
    command: sh -c 'ip=$$(wget -qO- http://backend/ip) && exec nc -ll -p 80 -e nc $$ip 80'
    ports: ["8080:80"]
    restart: always
    stop_signal: SIGKILL
    depends_on:
      backend: { condition: service_healthy, restart: true }
  backend:
    image: 127.0.0.1:0/busybox
    command: sh -c 'cd /tmp; echo $$VERSION >index.html; hostname -i >ip; exec httpd -f'
    environment: [VERSION]
    stop_signal: SIGKILL
    healthcheck: { test: "wget -qO- http://127.0.0.1/", interval: 1s }
