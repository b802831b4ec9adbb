# The command of this image is the init of BusyBox, which runs only as PID 1.
services:
  web:
    image: 127.0.0.1:0/with-init
    ports: ["8080:80"]
