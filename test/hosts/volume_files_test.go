//go:build hosts

package hosts

import (
	"waypoint/api/copiespb"
	"waypoint/test/harness"
)

// filesGoInAndOut uses "volume ls" and "volume cp". It cuts the writer's power right after an upload.
func filesGoInAndOut(l *Lab) {
	const project = "files"
	upIn(l, project, map[string]string{"compose.yaml": `services:
  files:
    image: busybox
    command: httpd -f -p 80 -h /www
    ports: ["80:80"]
    volumes: ["www:/www"]
volumes: {www: {}}
`})
	prints := func(want, script string) {
		l.t.Helper()
		const prelude = `mkdir -p ~/transfers; cd ~/transfers; volume() { waypoint volume "$@" -project=files 2>&1; }; `
		harness.Prints(l.t, l.Laptop("sh", "-ec", prelude+script), 0, want)
	}
	serves := func(text string) {
		l.t.Helper()
		prints(text, "curl --silent --fail --retry 60 --retry-delay 1 --retry-all-errors "+urlOf(project))
	}
	awaitVolumes(l, project, isWhole)
	prints("Copied 1 file", `echo first >index.html; volume cp -owner=33:34 index.html www:/`)
	serves("first")
	for _, server := range []string{"a", "b", "c"} { // Two of them forward the connection.
		prints("33:34", `volume ls www -addr=`+l.Machine(server).Addr+":9701")
	}

	prints("start files v1", `mkdir new; echo second >new/index.html; touch new/more; volume cp -replace -auto-approve new www:/`)
	serves("second")
	l.Until(recovery, func() error { // The snapshot must be a second old.
		return l.Laptop("waypoint", "volume", "ls", "-project=files", "-at=1s", "www:/index.html").Run()
	})
	prints("before a restore", `volume cp -at=1s www:/ old; cmp old/index.html index.html; test ! -e old/more`)

	writer := awaitVolumes(l, project, isWhole).GetWriter()
	prints("Copied 1 file", `head -c 50000000 /dev/urandom >large; volume cp large www:/2026/`)
	l.PowerOff(writer)
	awaitVolumes(l, project, func(v *copiespb.Volume) bool {
		return v.GetWriter() != writer && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
	})
	prints("Copied 1 file", `volume cp www:/2026/large back; cmp large back`)
	l.PowerOn(writer)
	awaitVolumes(l, project, isWhole)
}
