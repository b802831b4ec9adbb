//go:build hosts

package hosts

import "testing"

// likeUbuntu makes a machine's Docker need the package docker-buildx for BuildKit, and offers a stand-in for it.
const likeUbuntu = `mkdir -p /srv/extra/package/DEBIAN && cd /srv/extra
printf 'Package: docker-buildx\nVersion: 1\nArchitecture: all\nMaintainer: test\nDescription: stand-in\n' |
	tee Packages >package/DEBIAN/control
dpkg-deb --build package buildx.deb
printf 'Filename: ./buildx.deb\nSize: %s\nSHA256: %.64s\n' $(stat -c %s buildx.deb) "$(sha256sum buildx.deb)" >>Packages
echo 'deb [trusted=yes] file:/srv/extra ./' >>/etc/apt/sources.list
printf '%s\n' '#!/bin/sh' '[ "$DOCKER_BUILDKIT" != 1 ] || dpkg -s docker-buildx >/dev/null || exit 1' \
	'exec /usr/bin/docker "$@"' >/usr/local/bin/docker
chmod +x /usr/local/bin/docker`

func TestInitGivesAnInstalledDockerItsBuildx(t *testing.T) {
	l := Start(t, Ready)
	l.Machine("a").Run(likeUbuntu)
	wantAll(t, l.Waypoint("machine", "init", "root@a", "-domain="+Domain), "install docker-buildx")
	deployNotes(l, "notes", "", "")
}
