#!/bin/sh
# Installs Waypoint's programs: for root in /usr/local/bin, and for other users in ~/.local/bin.
# WAYPOINT_INSTALL_DIR names another directory, and WAYPOINT_RELEASE_URL a mirror of this release.
#
# The shell reads up to the last brace before it runs anything, so a download that is cut off does nothing.
{
	set -eu
	umask 022
	release='@RELEASE@'
	url='@URL@'
	sums='@SUMS@'

	fail() {
		printf 'Waypoint was not installed: %s\n' "$*" >&2
		exit 1
	}

	has() { command -v "$1" >/dev/null; }

	platform() {
		case $(uname -s)/$(uname -m) in
		Linux/x86_64) echo linux_amd64 ;;
		Linux/aarch64 | Linux/arm64) echo linux_arm64 ;;
		Darwin/x86_64) echo darwin_amd64 ;;
		Darwin/arm64) echo darwin_arm64 ;;
		*) echo unknown ;;
		esac
	}

	# sum_of FILE prints the file's SHA-256 hash.
	sum_of() {
		if has sha256sum; then
			line=$(sha256sum <"$1")
		elif has shasum; then
			line=$(shasum -a 256 <"$1")
		else
			fail "the download cannot be checked: install sha256sum or shasum"
		fi
		echo "${line%% *}"
	}

	has_services() {
		systemctl is-enabled --quiet waypoint-server 2>/dev/null || systemctl is-enabled --quiet waypoint-runner 2>/dev/null
	}

	url=${WAYPOINT_RELEASE_URL:-$url}
	[ -n "$url" ] || fail "this release was made without an address: set WAYPOINT_RELEASE_URL to that of its files"
	has curl || fail "install curl first"
	has tar || fail "install tar first"
	name=waypoint_${release}_$(platform)
	url=${url%/}/$name.tar.gz
	wanted=
	for entry in $sums; do
		[ "${entry#*:}" != "$name.tar.gz" ] || wanted=${entry%:*}
	done
	[ -n "$wanted" ] || fail "release $release has no programs for $(uname -s) on $(uname -m)"

	if [ -n "${WAYPOINT_INSTALL_DIR:-}" ]; then
		dir=$WAYPOINT_INSTALL_DIR
	elif [ "$(id -u)" != 0 ]; then
		dir=${HOME:?set it, or WAYPOINT_INSTALL_DIR}/.local/bin
	elif has_services; then
		# Only "machine upgrade" replaces the programs of services, because it checks first and keeps a way back.
		dir=/usr/local/lib/waypoint-next
	else
		dir=/usr/local/bin
	fi

	# On the same file system, each program is replaced at once, even while it runs.
	remedy="run this as root, or set WAYPOINT_INSTALL_DIR"
	mkdir -p "$dir" || fail "cannot create $dir: $remedy"
	work=$(mktemp -d "$dir/.waypoint.XXXXXX") || fail "cannot write to $dir: $remedy"
	trap 'rm -rf "$work"' EXIT
	trap 'exit 1' HUP INT TERM

	echo "Downloading $url"
	curl -fsSL --connect-timeout 30 --speed-time 60 -o "$work/archive" "$url" || fail "the download has failed: try again"
	sum=$(sum_of "$work/archive")
	[ "$sum" = "$wanted" ] || fail "$url has the checksum $sum instead of $wanted: it is damaged or was changed"
	tar -xzof "$work/archive" -C "$work" || fail "cannot unpack the archive in $dir"
	"$work/$name/waypoint" version -client >/dev/null </dev/null || fail "the programs do not run in $dir"
	mv -f "$work/$name"/waypoint-* "$work/$name/waypoint" "$dir"

	echo "Installed Waypoint $release in $dir."
	program=waypoint
	[ "$(command -v waypoint)" = "$dir/waypoint" ] || program=$dir/waypoint
	if has_services; then
		printf 'To upgrade the cluster of this machine, run:\n\n  %s machine upgrade\n' "$program"
		exit
	fi
	[ "$program" = waypoint ] || echo "Put that directory at the front of your PATH."
	if [ -d /run/systemd/system ]; then
		printf 'To make this machine a cluster, run:\n\n  %s machine init -here -domain=apps.example.com\n' "$program"
	fi
}
