#!/bin/sh
# apt.sh list|refresh|install does one of the machine service's three steps with APT. If the step succeeds, it leaves
# what APT would still install in the file "pending" of the working directory.
set -eu
exec </dev/null >log 2>&1
export LC_ALL=C DEBIAN_FRONTEND=noninteractive APT_LISTCHANGES_FRONTEND=none APT_LISTBUGS_FRONTEND=none
export UCF_FORCE_CONFFOLD=1 NEEDRESTART_SUSPEND=1
pins=/etc/apt/preferences.d

# pin PACKAGE... prints preferences that keep packages at their installed versions. Unlike holds, they cannot be
# mistaken for those of the admin, and a step can ignore them without changing them.
pin() {
	printf 'Package: %s\nPin: release a=now\nPin-Priority: 100\n\n' "$*"
	printf 'Package: %s\nPin: version *\nPin-Priority: -1\n' "$*"
}

# save FILE replaces a file with the standard input, unless the file has that content.
save() {
	cat >wanted
	cmp -s wanted "$1" || { cp wanted "$1.dpkg-new" && sync "$1.dpkg-new" && mv "$1.dpkg-new" "$1"; }
}

# protect_engine keeps other users of APT from changing or restarting what runs the containers.
protect_engine() {
	# shellcheck disable=SC2016 # dpkg-query expands the fields.
	engine=$(dpkg-query --show --showformat='${db:Status-Status} ${Package}\n' docker.io docker-cli 'docker-ce*' \
		containerd containerd.io runc 'moby-*' 2>/dev/null | awk '$1 !~ /not-installed|config-files/ { printf "%s ", $2 }')
	{
		echo '# Written by Waypoint. "waypoint machine patch" updates these packages while the machine is drained.'
		[ -z "$engine" ] || pin "${engine% }"
	} | save $pins/00-waypoint
	if [ -d /etc/needrestart/conf.d ]; then
		# shellcheck disable=SC2016 # This is Perl.
		echo '$nrconf{override_rc}{qr(^(containerd|docker|waypoint-))} = 0;' | save /etc/needrestart/conf.d/waypoint.conf
	fi
}

# patiently COMMAND... waits for up to 10 minutes while another process, such as unattended-upgrades, has a lock.
patiently() {
	tries=0
	until "$@" >output 2>&1; do
		tries=$((tries + 1))
		if [ $tries -ge 300 ] || ! grep -Eq 'Could not get lock|locked by' output; then
			cat output
			return 1
		fi
		sleep 2
	done
	cat output
}

# upgrade FLAG... adds what updates need, such as a new kernel. It removes nothing, and keeps changed configuration.
upgrade() {
	apt-get upgrade --yes --with-new-pkgs --fix-broken --no-remove \
		-o "Dir::Etc::Preferences=$PWD/preferences" -o "Dir::Etc::PreferencesParts=$PWD/pins" \
		-o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@"
}

# remove_old_kernels removes only those that APT would remove by itself. It keeps the running kernel and the newest ones.
remove_old_kernels() {
	old=$(apt-get --simulate autoremove | awk '$1 == "Remv" && $2 ~ /^linux-.*[0-9]+\.[0-9]+/ { print $2 }')
	# shellcheck disable=SC2086 # Each name is a word.
	[ -z "$old" ] || patiently apt-get purge --yes -o Dpkg::Use-Pty=0 $old
}

# restart_engine runs the new Docker, which Debian's package does not do.
restart_engine() {
	systemctl cat docker.service >/dev/null 2>&1 || return 0
	systemctl reset-failed containerd.service docker.service docker.socket 2>/dev/null || true
	timeout 120 systemctl try-restart containerd.service 2>/dev/null || true
	timeout 120 systemctl restart docker.service && return
	echo 'E: Docker does not start after the updates: see "journalctl -u docker -u containerd"'
	return 1
}

mkdir -p $pins
protect_engine
# The steps follow the admin's preferences. They may change the engine, but never Waypoint.
rm -rf pins
mkdir pins
find $pins/ -mindepth 1 -maxdepth 1 ! -name 00-waypoint -exec ln -s {} pins \;
[ ! -f /etc/apt/preferences ] || ln -s /etc/apt/preferences pins/0
pin waypoint >preferences

case $1 in
refresh) patiently apt-get update -o APT::Update::Error-Mode=any ;;
install)
	# This finishes an interrupted installation. What it leaves undone, the upgrade repairs or reports.
	patiently dpkg --force-confdef --force-confold --configure -a >/dev/null || true
	# A small /boot must have room before the next kernel arrives. Neither cleanup is worth a failed round.
	remove_old_kernels >/dev/null || true
	patiently upgrade
	apt-get clean >/dev/null || true
	sync
	restart_engine
	;;
esac
upgrade --simulate >output
mv output pending
