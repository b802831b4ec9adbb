services:
  shop:
    build: .
    restart: always
    ports:
      - 8080:80
    depends_on: [db, uploads]

  uploads:
    image: busybox
    restart: always
    command:
      - sh
      - -ec
      - |
        mkdir -p /www/cgi-bin
        ln -sfn /uploads /www/files
        printf '#!/bin/sh\ncat >"/uploads/$$QUERY_STRING" && printf "Content-Type: text/plain\\r\\n\\r\\nsaved"\n' >/www/cgi-bin/save
        chmod +x /www/cgi-bin/save
        exec httpd -f -p 80 -h /www
    volumes:
      - uploads:/uploads

  db:
    image: mariadb:10.11
    restart: always
    environment:
      MARIADB_DATABASE: shop
      MARIADB_USER: shop
      MARIADB_PASSWORD: example-password
      MARIADB_ROOT_PASSWORD: example-root-password
    volumes:
      - db:/var/lib/mysql

volumes:
  uploads:
  db:
