package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"waypoint/machine/admin/scripts"
	"waypoint/test/must"
)

// fakePackages stands in for APT and Docker. A file in the current directory is an installed package.
const fakePackages = `
logged() { "$@"; }
program() { printf '#!/bin/sh\n%s\n' "$2" >"$1"; chmod +x "$1"; }
program dpkg-query '[ -e docker-ce ] && echo install ok installed'
program cli '[ -e docker-20 ] || [ -e docker-buildx ] || [ -e docker-buildx-plugin ] || [ "$DOCKER_BUILDKIT" != 1 ]'
program apt-get '
[ "$1" != --simulate ] || { [ ! -e outdated ] || echo "Inst docker.io [24.0] (28.2)"; exit; }
for word; do case $word in docker*) echo "$word"; [ -e broken ] || : >"$word"; cp cli docker ;; esac; done'
for package; do : >"$package"; done
[ -e no-cli ] || cp cli docker
`

func TestEachDockerGetsItsOwnPackagesForBuilds(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the script needs a POSIX shell")
	}
	for installed, want := range map[string]string{
		"docker-20":               "ok: .",
		"docker.io":               "ok: docker-buildx.",
		"docker.io docker-buildx": "ok: .",
		"docker.io no-cli":        "ok: docker-cli docker-buildx.",
		"docker-ce":               "ok: docker-buildx-plugin.",
		"docker.io outdated":      "failed: docker-buildx needs another Docker engine",
		"docker.io broken":        "failed: ",
	} {
		dir := t.TempDir()
		for _, tool := range []string{"chmod", "cp", "grep", "mktemp", "rm"} {
			path, err := exec.LookPath(tool)
			must.NoError(t, err)
			must.NoError(t, os.Symlink(path, filepath.Join(dir, tool)))
		}
		install := strings.Replace(scripts.Text("install-builder.sh"), scripts.Text("lib/packages.sh"), "", 1)
		script := "set -- " + installed + fakePackages + install
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", script)
		cmd.Dir = dir
		cmd.Env = []string{"PATH=" + dir, "TMPDIR=" + dir}
		printed, err := cmd.CombinedOutput()
		got := "ok: "
		if err != nil {
			got = "failed: "
		}
		got += strings.Join(strings.Fields(string(printed)), " ") + "."
		if !strings.HasPrefix(got, want) {
			t.Errorf("with %s: %s, want %s", installed, got, want)
		}
	}
}

func TestAMachineThatIsSetUpStillGetsBuildx(t *testing.T) {
	system, err := parseSystem("docker=LoadState=loaded\ndockerLacks=docker-buildx")
	must.NoError(t, err)
	s := finished(t, empty(t, "a")...)
	f := s.machines[0]
	f.docker.lacks = system.docker.lacks
	wantText(t, strings.Join(planOf(t, s).Machines[0].Steps, "\n"), "install docker-buildx")
	f.platform.commands = filter(f.platform.commands, func(name string) bool { return name != "apt-get" })
	wantText(t, strings.Join(planOf(t, s).Notes, "\n"), "cannot build a Dockerfile")
}
