#!/usr/bin/env bash
# Functions with which a machine of the lab publishes packages in a security archive of its own.
set -euo pipefail
mkdir -p /srv/security /srv/trees
cd /srv/security

# small NAME VERSION builds a package that has only a configuration file.
small() {
	local tree=/srv/trees/$1
	mkdir -p "$tree"/{DEBIAN,etc}
	printf '%s\n' "Package: $1" "Version: $2" 'Architecture: all' 'Maintainer: Lab <lab@example.com>' \
		'Description: a package for tests' >"$tree/DEBIAN/control"
	echo "$2" >"$tree/etc/$1.conf"
	echo "/etc/$1.conf" >"$tree/DEBIAN/conffiles"
	dpkg-deb --build "$tree" "$1.deb"
}

# newer NAME SUFFIX [PROGRAM] builds Debian's package with a higher version, in which the program always fails.
newer() {
	local tree=/srv/trees/$1
	dpkg-deb --raw-extract /srv/packages/"$1"_*.deb "$tree"
	sed --in-place "s/^Version: .*/&+$2/" "$tree/DEBIAN/control"
	[[ -z ${3:-} ]] || cp /bin/false "$tree$3"
	dpkg-deb -Znone --build "$tree" "$1.deb"
	rm -r "$tree"
}

publish() {
	for file in *.deb; do
		dpkg-deb --field "$file"
		printf '%s\n' "Filename: ./$file" "Size: $(stat -c %s "$file")" "SHA256: $(sha256sum "$file" | cut -c-64)" ''
	done >Packages
	printf '%s\n' 'Origin: Debian' 'Label: Debian-Security' 'Codename: bookworm-security' "Date: $(date -Ru)" 'SHA256:' \
		" $(sha256sum Packages | cut -c-64) $(stat -c %s Packages) Packages" >Release
	echo 'deb [trusted=yes] copy:/srv/security ./' >/etc/apt/sources.list.d/security.list
}

# hanging NAME VERSION builds a package whose first installation on a machine with /srv/hang never ends.
hanging() {
	install -D /dev/stdin "/srv/trees/$1/DEBIAN/postinst" <<-'EOS'
		#!/bin/sh
		rm /srv/hang || exit 0
		sync --file-system /srv
		touch /run/hangs
		sleep infinity
	EOS
	small "$@"
}

# hold_lock starts an installation that keeps the lock of dpkg until Waypoint has run into it, and is then killed.
hold_lock() {
	install -D /dev/stdin /srv/trees/slow/DEBIAN/postinst <<-'EOS'
		#!/bin/sh
		mkdir /srv/slow || exit 0
		until grep -qs 'locked by' /run/waypoint-packages/output; do sleep 1; done
		kill -9 $PPID
	EOS
	small slow 1
	systemd-run dpkg --install /srv/security/slow.deb
}
