# The part of the script "setup" that makes stand-ins for the official images php, wordpress and mariadb. They have
# Debian's programs, and take the variables and volumes of the official images. They have only the files that these
# programs need, because each deployment compresses its image and sends it to all machines.
# shellcheck disable=SC2154 # the script "setup" sets the variables

# take PART ROOT PATH... makes a root with busybox, and with files from a part of the cache and their libraries.
take() {
	local from=$cache/hosts/$1 root=$2 libraries
	mkdir -p "$root"/{etc,root,run,var,usr/{bin,sbin,lib,lib64,local/bin}}
	mkdir -m 1777 "$root"/{tmp,var/tmp}
	ln -s usr/{bin,sbin,lib,lib64} "$root"
	cp "$(type -P busybox)" "$root/usr/bin"
	chroot "$root" /usr/bin/busybox --install -s /usr/bin
	# shellcheck disable=SC2016 # the inner shell expands it, and the patterns among the paths
	libraries=$(chroot "$from" sh -c 'ldd $* 2>/dev/null' sh "${@:3}" | grep -oP '^\t(.* => )?\K/\S+' | sort -u) || true
	chroot "$from" sh -c 'tar --create --dereference --hard-dereference $*' sh "${@:3}" "$libraries" \
		/etc/{passwd,group,nsswitch.conf} | tar --extract --numeric-owner --keep-directory-symlink --directory="$root"
}

# import ROOT TAG INSTRUCTION... makes an image from a root and from the lines of a Dockerfile.
import() {
	tar --create --numeric-owner --directory="$1" . | docker import - "$2"
	printf '%s\n' "FROM $2" 'ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin' "${@:3}" |
		DOCKER_BUILDKIT=0 docker build --tag="$2" -
}

# import_wordpress ROOT makes the images php and wordpress.
import_wordpress() {
	local modules=/usr/lib/apache2/modules extensions=(opcache mysqlnd mysqli pdo pdo_sqlite ctype iconv) config
	take php "$1" /usr/sbin/apache2 /etc/mime.types /usr/share/zoneinfo/{UTC,Etc,tzdata.zi} \
		$modules/{libphp8.2,mod_{mpm_prefork,authz_core,dir,mime}}.so \
		"$(printf '/usr/lib/php/2*/%s.so ' "${extensions[@]}")"
	mkdir -p "$1"/{etc/{apache2,php/8.2/apache2},usr/src}
	install --directory --owner=33 --group=33 --mode=1777 "$1/var/www/html"
	{
		printf '%s\n' zend_extension=opcache display_errors=0 log_errors=1
		printf 'extension=%s\n' "${extensions[@]:1}"
	} >"$1/etc/php/8.2/apache2/php.ini"
	cat >"$1/etc/apache2/apache2.conf" <<-EOS
		LoadModule mpm_prefork_module $modules/mod_mpm_prefork.so
		LoadModule authz_core_module $modules/mod_authz_core.so
		LoadModule dir_module $modules/mod_dir.so
		LoadModule mime_module $modules/mod_mime.so
		LoadModule php_module $modules/libphp8.2.so
		ServerName localhost
		Listen 80
		User www-data
		Group www-data
		DefaultRuntimeDir /run
		PidFile /run/apache2.pid
		ErrorLog /proc/self/fd/2
		DocumentRoot /var/www/html
		<Directory />
			AllowOverride None
		</Directory>
		DirectoryIndex index.php
		TypesConfig /etc/mime.types
		AddHandler application/x-httpd-php .php
	EOS
	printf '%s\n' '#!/bin/sh' 'rm -f /run/apache2.pid' 'exec apache2 -DFOREGROUND' |
		install /dev/stdin "$1/usr/local/bin/apache2-foreground"
	config=('WORKDIR /var/www/html' 'EXPOSE 80' 'STOPSIGNAL SIGWINCH' 'CMD ["apache2-foreground"]')
	import "$1" php:8.2-apache "${config[@]}"

	chroot "$cache/hosts/php" tar --create --dereference --hard-dereference --ignore-failed-read --directory=/usr/share \
		--exclude={wp-config.php,.htaccess,'*.mo','*.po'} wordpress | tar --extract --directory="$1/usr/src"
	cat >"$1/usr/src/wordpress/wp-config.php" <<-'EOS'
		<?php
		foreach (['DB_HOST' => 'mysql', 'DB_NAME' => 'wordpress', 'DB_USER' => '', 'DB_PASSWORD' => ''] as $name => $value) {
			define($name, getenv("WORDPRESS_$name") ?: $value);
		}
		define('DB_CHARSET', 'utf8');
		$table_prefix = getenv('WORDPRESS_TABLE_PREFIX') ?: 'wp_';
		defined('ABSPATH') || define('ABSPATH', __DIR__ . '/');
		require_once ABSPATH . 'wp-settings.php';
	EOS
	chown --recursive 33:33 "$1/usr/src/wordpress"
	install /dev/stdin "$1/usr/local/bin/docker-entrypoint.sh" <<-'EOS'
		#!/bin/sh
		set -e
		if [ "$1" = apache2-foreground ] && [ ! -e index.php ]; then
			echo "WordPress not found in $PWD - copying now..." >&2
			cp -a /usr/src/wordpress/. .
		fi
		exec "$@"
	EOS
	import "$1" wordpress:7 'VOLUME /var/www/html' 'ENTRYPOINT ["docker-entrypoint.sh"]' "${config[@]}"
}

# import_mariadb ROOT makes the image mariadb. Its server has MariaDB's defaults, so it writes with O_DIRECT.
import_mariadb() {
	take mariadb "$1" /usr/sbin/mariadbd /usr/bin/{mariadb,mariadb-check,mariadb-install-db,my_print_defaults,resolveip} \
		'/usr/share/mysql/*.sql' /usr/share/mysql/{english,charsets}
	mkdir -p "$1"/{etc/mysql,var/lib/mysql,run/mysqld}
	chroot "$1" chown mysql:mysql /var/lib/mysql /run/mysqld
	printf '%s\n' '[client-server]' socket=/run/mysqld/mysqld.sock '[mariadbd]' user=mysql datadir=/var/lib/mysql \
		skip-name-resolve character-set-server=utf8mb4 >"$1/etc/mysql/my.cnf"
	install /dev/stdin "$1/usr/local/bin/docker-entrypoint.sh" <<-'EOS'
		#!/bin/sh
		set -e
		if [ "$1" = mariadbd ] && [ ! -d /var/lib/mysql/mysql ]; then
			chown mysql:mysql /var/lib/mysql
			mariadb-install-db --datadir=/var/lib/mysql --skip-test-db --skip-name-resolve \
				--auth-root-authentication-method=normal
			mariadbd --bootstrap <<-SQL
				FLUSH PRIVILEGES;
				CREATE DATABASE \`$MARIADB_DATABASE\`;
				GRANT ALL ON \`$MARIADB_DATABASE\`.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';
				ALTER USER root@localhost IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';
			SQL
		fi
		exec "$@"
	EOS
	import "$1" mariadb:10.11 'EXPOSE 3306' 'VOLUME /var/lib/mysql' \
		'ENTRYPOINT ["docker-entrypoint.sh"]' 'CMD ["mariadbd"]'
}
