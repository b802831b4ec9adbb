package pid1

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/test/must"
)

// overlay is a stand-in for /init of s6-overlay 3, which ends with this command.
const overlay = "#!/bin/sh -e\nexport PATH\nexec s6-overlay-suexec \\\n  ' preinit' '' stage0 \"$@\"\n"

// files reads stand-ins for programs, and a start script.
func files(script string) func(string) *File {
	links := map[string]string{
		"/sbin/init": "/lib/systemd/systemd", "/alpine/init": "/bin/busybox", "/bin/sleep": "/bin/busybox",
		"/runit/init": "/lib/runit/runit-init", "/tini/init": "/usr/bin/tini",
	}
	content := map[string]string{
		"/init": overlay, "/v2/init": "#!/bin/execlineb -S0\n/etc/s6/init/init-stage1 $@\n", "/own/init": "\x7fELF", "/own/systemd": "#!/bin/sh\n",
		"/lib/systemd/systemd": "\x7fELF", "/bin/busybox": "\x7fELF", "/lib/runit/runit-init": "\x7fELF", "/usr/bin/tini": "\x7fELF",
		"/sbin/openrc-init": "\x7fELF", "/sysv/init": "\x7fELF INIT_VERSION=sysvinit-3.06", "/usr/local/bin/start": script,
	}
	return func(name string) *File {
		name = cmp.Or(links[name], name)
		if text, ok := content[name]; ok {
			return &File{Path: name, Head: []byte(text)}
		}
		return nil
	}
}

func TestInitSystemsAreKnownByTheirFiles(t *testing.T) {
	for command, want := range map[string]string{
		"/init": "s6-overlay", "/init,php-fpm": "s6-overlay", "../init": "s6-overlay", "/bin/sh,-c,/init": "s6-overlay", "bash,-c,exec /init a": "s6-overlay",
		"/sbin/init": "systemd", "init": "systemd", "/lib/systemd/systemd,--system": "systemd",
		"/alpine/init": "BusyBox init", "/runit/init": "runit", "openrc-init": "OpenRC", "/sysv/init": "SysV init",
		"/v2/init": "", "/own/init": "", "/own/systemd": "", "/tini/init,--,app": "", "/missing/init": "", "sleep,init": "",
		"/lib/systemd/systemd,--user": "", "sh,-c,/init || app": "", "sh,-c,": "",
	} {
		argv := strings.Split(command, ",")
		if got := (Command{Argv: argv, Dir: "/app", Read: files("")}).Init(); got != want || want != "" && !Suspect(argv) {
			t.Errorf("%q starts %q, want %q; suspect: %t", argv, got, want, Suspect(argv))
		}
	}
	if Suspect([]string{"docker-entrypoint.sh", "initdb"}) {
		t.Error("an ordinary command is suspect")
	}
}

func TestScriptsAreFollowedIfTheyHaveOneWay(t *testing.T) {
	for script, want := range map[string]bool{
		"prepare\nexec /init\n":                               true,
		"# exec something\nexec \"$@\"\n\n# the end\n":        true,
		"[ $$ = 1 ] || app\nexec /init\n":                     false,
		"if [ -n \"$WORKER\" ]; then exec app; fi\nexec $@\n": false,
		"set -- app\nexec \"$@\"\n":                           false,
		"shift\nexec \"$@\"\n":                                false,
		"exec unshare --pid --fork /init\n":                   false,
		"exec $PROGRAM\n":                                     false,
		"exec \"$@\" \"$@\"\n":                                false,
		"exec start\n":                                        false,
	} {
		if got := (Command{Argv: []string{"start", "/init"}, Read: files("#!/bin/sh\n" + script)}).Init(); (got != "") != want {
			t.Errorf("%q starts %q", script, got)
		}
	}
}

func TestScriptsThatRefuseAnotherPIDAreInitSystems(t *testing.T) {
	for script, want := range map[string]bool{
		`[ $$ = 1 ] || { echo 'fatal: can only run as pid 1'; exit 100; }`: true,
		`test "$$" -eq 1 || exit 1`:                                        true,
		"if [ \"$$\" != \"1\" ]; then\n echo no >&2\n exit 100\nfi":        true,
		"if [[ $$ -ne 1 ]]\nthen exit 2; fi":                               true,
		`[ $$ = 1 ] && exec tini -- "$0"; exit 1`:                          false,
		`[ $$ = 1 ] || exec app; exit 1`:                                   false,
		`if [ $$ != 1 ]; then echo warning; fi; exit 1`:                    false,
		`[ $$ = 1 ] || exit 0`:                                             false,
		`[ $$ = 10 ] || exit 1`:                                            false,
		`# [ $$ = 1 ] || exit 1`:                                           false,
		`[ $$ = 1 ] || exit`:                                               false,
	} {
		if got := (Command{Argv: []string{"start"}, Read: files("#!/bin/sh\n" + script)}).Init(); (got != "") != want {
			t.Errorf("%q starts %q", script, got)
		}
	}
}

func TestReadLocalFollowsLinksToRegularFiles(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "systemd"), make([]byte, 2*MaxHead), 0o700))
	must.NoError(t, os.Symlink("systemd", filepath.Join(dir, "init")))
	must.NoError(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o700))
	if file := ReadLocal(filepath.Join(dir, "init")); file == nil || filepath.Base(file.Path) != "systemd" || len(file.Head) != MaxHead {
		t.Error("the link does not lead to the head of its file")
	}
	for _, name := range []string{"pipe", "missing", "."} {
		if ReadLocal(filepath.Join(dir, name)) != nil {
			t.Errorf("%s was read", name)
		}
	}
}

func FuzzScript(f *testing.F) {
	f.Add("#!/bin/sh\nexec \"$@\" \"$@\"\n", "start /init")
	f.Fuzz(func(t *testing.T, script, command string) {
		if strings.Contains(script, "s6-overlay-suexec") || insistsOnPID1([]byte(script)) {
			return
		}
		only := func(name string) *File { return &File{Path: "/start", Head: []byte(script)} }
		if got := (Command{Argv: strings.Fields(command), Read: only}).Init(); got != "" {
			t.Errorf("found %s where there is only a script", got)
		}
	})
}
