# Installs a release from a server on loopback. Its programs are scripts, which saves the time to compress real ones.
url=http://127.0.0.1:8000
mkdir dist
for platform in linux_amd64 linux_arm64 darwin_arm64; do
	name=waypoint_9.0.0_$platform
	mkdir "$name"
	for program in waypoint{,-entrypoint,-member}; do
		printf '#!/bin/sh\necho %s\n' "$platform" | install /dev/stdin "$name/$program"
	done
	tar --owner=4711 -czf "dist/$name.tar.gz" "$name"
done
"${checkout:?}/scripts/index-release" dist 9.0.0 "$url/"
(cd dist && sha256sum --check SHA256SUMS)
busybox httpd -p 127.0.0.1:8000 -h "$PWD/dist"
rm -f /usr/local/bin/waypoint*

# fake NAME SCRIPT replaces a program of the system.
fake() { printf '#!/bin/sh\n%s\n' "$2" | install /dev/stdin "/usr/local/sbin/$1"; }
pretend() { fake uname "[ \$1 = -s ] && echo $1 || echo $2"; }
download() { curl -fsSL "$url/install.sh" | "$@" sh 2>&1; }
refused() {
	refute download "${@:2}" >said
	grep "$1" said
	[[ -z $(find /usr/local/bin -name '*waypoint*') ]]
}

# A script that is cut off does nothing.
for ((lines = $(wc -l <dist/install.sh) - 1; lines > 0; lines--)); do
	[[ -z $(head -n "$lines" dist/install.sh | sh 2>/dev/null) ]]
done 2>/dev/null

pretend Linux riscv64
refused 'no programs for Linux on riscv64'
pretend Linux x86_64
refused 'download has failed' env WAYPOINT_RELEASE_URL="$url/mirror"
mkdir dist/mirror
cp dist/*linux_arm64.tar.gz dist/mirror/waypoint_9.0.0_linux_amd64.tar.gz
refused 'has the checksum' env WAYPOINT_RELEASE_URL="$url/mirror"

install -d -o nobody '/run/a user'
user=(setpriv --reuid=nobody --regid=nogroup --clear-groups env HOME='/run/a user')
refused 'run this as root' "${user[@]}" WAYPOINT_INSTALL_DIR=/usr/local/bin
pretend Darwin arm64
download "${user[@]}" | grep PATH
[[ $('/run/a user/.local/bin/waypoint') == darwin_arm64 ]]

# Under cloud-init, root has no HOME.
pretend Linux aarch64
(umask 077 && download env -u HOME busybox | grep '^  waypoint machine init -here')
download env -u HOME
[[ $(waypoint-member) == linux_arm64 && $(stat -c '%a %U' /usr/local/bin/waypoint) == '755 root' ]]

# The programs of services stay.
fake systemctl true
pretend Linux x86_64
download | grep '/usr/local/lib/waypoint-next/waypoint machine upgrade'
[[ $(waypoint) == linux_arm64 && $(/usr/local/lib/waypoint-next/waypoint) == linux_amd64 ]]
