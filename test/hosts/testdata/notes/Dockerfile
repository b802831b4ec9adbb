FROM php:8.2-apache
RUN mkdir /data && chown www-data /data
COPY index.php /var/www/html/
