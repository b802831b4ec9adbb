# Gives the engine in DOCKER_HOST the image $1, unless it has it. Because there is no registry, the image is made from the Debian
# packages that are installed here, once for the directory $2. Without a directory, the engine is somebody else's.
# Under "make test-current", the images of databases are made from the files that test/current/setup has prepared.
set -euo pipefail
official_path=${WAYPOINT_TEST_CACHE:-/var/cache/waypoint-test}/official/bin:$PATH
PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH
umask 022

image=$1 cache=$2 prepared=${WAYPOINT_TEST_CURRENT:+$WAYPOINT_TEST_CURRENT/images}
if docker image inspect "$image" >/dev/null 2>&1; then
	exit
fi
if [[ -z $cache ]]; then
	docker pull "$image"
	exit
fi

# add [--exclude=PATTERN...] PATH... copies files and directories into the image.
add() {
	tar --create --absolute-names --dereference "$@" | tar --extract --directory="$root" --absolute-names --transform='s,^/,,' --keep-directory-symlink
}

# programs NAME... copies programs into the image.
programs() {
	local name paths=()
	for name; do
		paths+=("$(type -P "$name")") || { echo "$name is not installed: run scripts/setup test" >&2 && exit 1; }
	done
	add "${paths[@]}"
}

# official TEXT PROGRAM ARGUMENT copies a program into the image. With the argument, the version of the official image prints
# the text. Another version is an error under "make ci", and otherwise gets a warning.
official() {
	local program
	program=$(PATH=$official_path type -P "$2") || { echo "$2 is not installed: run \"make setup\"" >&2 && exit 1; }
	if [[ $("$program" "$3") != *"$1"* ]]; then
		echo "$program is not the version that $image has: run test/dockerd/setup" >&2
		[[ ${WAYPOINT_TEST_NEEDS:-} != require ]] || exit 1
	fi
	cp "$program" "$root/usr/bin"
}

# libraries copies what the programs and modules in the image are linked with.
libraries() {
	find "$root/usr" -type f \( -path '*bin/*' -o -name '*.so' \) -exec ldd {} + >"$work/linked" 2>/dev/null || true # scripts are among them
	# shellcheck disable=SC2046 # each path is an argument
	add $(grep -oP '^\t(.* => )?\K/\S+' "$work/linked" | sort -u)
}

# debian USER HOME makes what the official images have in common. The user has the ID 999.
debian() {
	mkdir -p "$root"/{etc,root,run,var,usr/{bin,sbin,lib,lib64,local/bin}} "$root$2"
	mkdir -m 1777 "$root"/{tmp,var/tmp}
	ln -s usr/{bin,sbin,lib,lib64} "$root"
	ln -s /run "$root/var/run"
	printf '%s\n' root:x:0:0::/root:/bin/bash nobody:x:65534:65534::/:/bin/false "$1:x:999:999::$2:/bin/bash" >"$root/etc/passwd"
	printf '%s\n' root:x:0: nogroup:x:65534: "$1:x:999:" >"$root/etc/group"
	printf '%s\n' 'passwd: files' 'group: files' 'hosts: files dns' >"$root/etc/nsswitch.conf"
	chown 999:999 "$root$2"
	add /usr/lib/locale/C.utf8 /usr/lib/os-release /etc/os-release
	programs sh bash find xargs grep sed awk cmp tar gzip hostname getent locale setpriv flock setsid
	# shellcheck disable=SC2046 # each path is an argument
	add $(dpkg --listfiles coreutils | grep -E '^(/usr)?/s?bin/')
}

# postgres MAJOR sets up and stops PostgreSQL as the official image does, but never asks for a password.
postgres() {
	local locale=C.UTF-8 volume=/var/lib/postgresql/data data=/var/lib/postgresql/data
	if (($1 >= 18)); then
		volume=/var/lib/postgresql data=/var/lib/postgresql/$1/docker
	fi
	if [[ -n $prepared ]]; then
		cp --archive "$prepared/postgres-$1" "$root"
		locale=en_US.utf8
	else
		debian postgres /var/lib/postgresql
		add --exclude='*llvm*' --exclude={bitcode,pgxs,man} "/usr/lib/postgresql/$1" "/usr/share/postgresql/$1"
		add --exclude={right,posix,localtime} /usr/share/zoneinfo
	fi
	install --directory --owner=999 --group=999 --mode=3777 "$root/run/postgresql"
	install --directory --owner=999 --group=999 --mode=1777 "$root$volume"
	install /dev/stdin "$root/usr/local/bin/docker-entrypoint.sh" <<-'EOS'
		#!/bin/sh
		set -e
		if [ "$1" = postgres ] && [ "$(id -u)" = 0 ]; then
			mkdir -p "$PGDATA"
			chown postgres "$PGDATA"
			exec setpriv --reuid=postgres --regid=postgres --init-groups "$0" "$@"
		fi
		if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
			initdb --username=postgres --auth=trust --encoding=UTF8 --no-locale
			echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
			echo 'host all all all trust' >>"$PGDATA/pg_hba.conf"
		fi
		exec "$@"
	EOS
	config='"Env": ["PATH='$path:/usr/lib/postgresql/$1/bin'", "LANG='$locale'", "PG_MAJOR='$1'", "PGDATA='$data'"],
		"Volumes": {"'$volume'": {}}, "ExposedPorts": {"5432/tcp": {}}, "StopSignal": "SIGINT", "Cmd": ["postgres"]'
}

# patroni adds Patroni with the modules that it imports. Their compiled files stay, so that it starts fast.
patroni() {
	local python
	python=$(readlink /usr/bin/python3)
	programs patroni patronictl "$python"
	ln -s "$python" "$root/usr/bin/python3"
	add --exclude={'config-3*',test,'_test*',sitecustomize'*',ensurepip,venv,distutils,lib2to3,idlelib,tkinter,'turtle*','pydoc*',unittest} \
		--exclude={'*sqlite3*','*curses*','*dbm*','_codecs_*',xmlrpc,wsgiref,'*.opt-?.pyc'} "/usr/lib/$python"
	add --exclude=tests /usr/lib/python3/dist-packages/{patroni{,-*},etcd,dns,urllib3,psycopg2,psutil,yaml,click,dateutil,prettytable{,-*},wcwidth} \
		/usr/lib/python3/dist-packages/{,__pycache__/}{six,?diff}.*py*
}

redis() {
	if [[ -n $prepared ]]; then
		cp --archive "$prepared/redis" "$root"
	else
		debian redis /data
		official v=7.4. redis-server --version
		official 'redis-cli 7.4.' redis-cli --version
		for name in sentinel check-rdb check-aof; do
			ln -s redis-server "$root/usr/bin/redis-$name"
		done
	fi
	install /dev/stdin "$root/usr/local/bin/docker-entrypoint.sh" <<-'EOS'
		#!/bin/sh
		set -e
		if [ "$1" = redis-server ] && [ "$(id -u)" = 0 ]; then
			chown -R redis .
			exec setpriv --reuid=redis --regid=redis --init-groups "$@"
		fi
		exec "$@"
	EOS
	config='"Env": ["PATH='$path'"], "WorkingDir": "/data", "Volumes": {"/data": {}}, "ExposedPorts": {"6379/tcp": {}}, "Cmd": ["redis-server"]'
}

restic() {
	mkdir -p "$root"/{etc,root,usr/{bin,lib,lib64}}
	mkdir -m 1777 "$root/tmp"
	ln -s usr/{bin,lib,lib64} "$root"
	echo root:x:0:0::/root:/bin/sh >"$root/etc/passwd"
	official "restic ${image#*:} " restic version
	cp "$(type -P busybox)" "$root/usr/bin"
	chroot "$root" /usr/bin/busybox --install -s /usr/bin
	programs getent # for the loader, which some builds of restic need although ldd does not list it
	ln -s restic "$root/usr/bin/docker-entrypoint.sh"
	config='"Env": ["PATH='$path'"]'
}

# instead_of_apt adds the programs that Waypoint would install in the image of a database.
instead_of_apt() {
	case $image in
	postgres:[0-9]*)
		patroni
		programs pgbackrest haproxy rsync ip arping
		install --directory --owner=999 --group=999 --mode=750 "$root"/var/{lib,log,spool}/pgbackrest
		;;
	redis:*) programs haproxy ip arping restic rsync curl jq ;;
	esac
}

# archive FILE writes the image as "docker save" does, so that it has the same ID in all engines.
archive() {
	work=$(mktemp -d) root=$work/root path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
	trap 'rm -r "$work"' EXIT
	case $image in
	postgres:*) postgres "${image#*:}" ;;
	restic/*) restic ;;
	redis:*) redis ;;
	esac
	if [[ ! -e $root/usr/bin/apt-get ]]; then
		instead_of_apt
		libraries
	fi
	tar --create --numeric-owner --directory="$root" . | tee "$work/layer.tar" | sha256sum >"$work/digest"
	cat >"$work/config.json" <<-EOS
		{"os": "linux", "architecture": "$(docker version --format='{{.Server.Arch}}')", "created": "$(date --utc +%FT%TZ)",
		"config": {"Entrypoint": ["docker-entrypoint.sh"], $config}, "history": [{"created": "$(date --utc +%FT%TZ)"}],
		"rootfs": {"type": "layers", "diff_ids": ["sha256:$(cut -d' ' -f1 "$work/digest")"]}}
	EOS
	echo '[{"Config": "config.json", "RepoTags": ["'"$image"'"], "Layers": ["layer.tar"]}]' >"$work/manifest.json"
	tar --create --file="$1.new" --directory="$work" manifest.json config.json layer.tar
	mv "$1.new" "$1"
}

mkdir -p "$cache"
file=$cache/${image//[:\/]/-}.tar
{
	flock 9
	[[ -e $file ]] || archive "$file"
} 9>"$file.lock"
docker load --quiet --input="$file"
