x-server: &server
  image: 127.0.0.1:0/busybox
  command: sh -c 'echo $$NAME >/tmp/index.html; exec httpd -f -h /tmp'
  stop_signal: SIGKILL
services:
  web:
    <<: *server
    environment: [NAME=web]
    networks: [front, back]
  store:
    <<: *server
    environment: [NAME=store]
    networks: [back]
  other:
    <<: *server
    networks: [front]
    dns: 198.51.100.2
  sidecar:
    <<: *server
    command: sleep 600
    network_mode: service:web
networks:
  front:
  back: { internal: true }
