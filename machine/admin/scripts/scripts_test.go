package scripts

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestTheCodeNamesExactlyTheScriptsThatExist(t *testing.T) {
	sources, err := filepath.Glob("../*/*.go")
	must.NoError(t, err)
	named := map[string]bool{}
	literal := regexp.MustCompile(`"([\w-]+\.sh)"`)
	for _, path := range sources {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		code, err := os.ReadFile(path)
		must.NoError(t, err)
		for _, match := range literal.FindAllStringSubmatch(string(code), -1) {
			named[match[1]] = true
			if strings.Contains(Text(match[1]), ". ./") {
				t.Errorf("%s reads a file that machines do not have", match[1])
			}
		}
	}
	names, err := fs.Glob(files, "*.sh")
	must.NoError(t, err)
	for _, name := range names {
		if !named[name] {
			t.Errorf("nothing runs %s", name)
		}
	}
}

// ShellCheck takes a function that was not included for a program.
func TestScriptsIncludeTheFunctionsThatTheyCall(t *testing.T) {
	names, err := fs.Glob(files, "*.sh")
	must.NoError(t, err)
	call := regexp.MustCompile(`(?m)(?:^|[|;(&]|then|else)[ \t]*(write|rewrite|launch|logged|show|builder_packages)\b`)
	for _, name := range names {
		for _, match := range call.FindAllStringSubmatch(Text(name), -1) {
			if !strings.Contains(Text(name), "\n"+match[1]+"() ") {
				t.Errorf("%s lacks the function %s", name, match[1])
			}
		}
	}
}

// run runs a script in a directory, without systemd.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the scripts are for Linux")
	}
	const standIns = "systemctl() { :; }\nsync() { :; }\n"
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-euc", standIns + Text(name), name}, args...)...)
	cmd.Dir = dir
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", name, err, output)
	}
	return string(output)
}

func TestWordsOfCommandsStayAsTheyAre(t *testing.T) {
	got := run(t, ".", "run-each.sh", "printf\n<%s>\na b\n*\n$(echo c); 'd'", "printf\nend")
	if want := "<a b><*><$(echo c); 'd'>end"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHalfAnInstallationDoesNotSpoilThePreviousPrograms(t *testing.T) {
	dir := t.TempDir()
	restore := Text("restore-previous.sh")
	must.NoError(t, os.WriteFile(filepath.Join(dir, "waypoint"), []byte("old"), 0o600))
	for _, content := range []string{"old", "new"} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, "waypoint-member"), []byte(content), 0o600))
		run(t, dir, "keep-previous.sh", "previous", "waypoint", restore, dir)
	}
	for path, want := range map[string]string{"previous/bin/waypoint-member": "old", "previous/restore": restore} {
		if got := run(t, dir, "read-file.sh", path); got != want {
			t.Errorf("%s has %q, want %q", path, got, want)
		}
	}
}

func TestTheGuardGoesBackUnlessTheServicesKeepRunning(t *testing.T) {
	// The unit's state and process are expressions of n, the seconds that have passed.
	const standIns = `n=0; sleep() { n=$((n + 1)); }
		systemctl() { case $1 in
			show) eval "echo SubState=$SUBSTATE MainPID=$PID" ;;
			is-active) if [ "$(eval "echo $SUBSTATE")" = running ]; then echo active; else echo activating; fi ;;
			*) echo "$1 after $n" ;;
		esac; }
	`
	dir := t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(dir, "restore"), []byte("#!/bin/sh\necho restored\n"), 0o700))

	for name, tt := range map[string]struct{ subState, pid, want string }{
		"it runs":               {"running", "7", "^disable after 30\n"},
		"it starts slowly":      {"$([ $n -lt 100 ] && echo start || echo running)", "7", "^disable after 130\n"},
		"it fails":              {"auto-restart", "0", "restored\ndisable after 14\n"},
		"it never gets ready":   {"start", "7", "restored\ndisable after 200\n"},
		"it crashes every 20 s": {"running", "$((n / 20))", "restored\ndisable after 200\n"},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", standIns+Text("guard-upgrade.sh"), filepath.Join(dir, "guard"), "unit")
		cmd.Env = append(os.Environ(), "SUBSTATE="+tt.subState, "PID="+tt.pid)
		if got, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(tt.want).Match(got) {
			t.Errorf("%s: the guard prints %q (%v), want %q", name, got, err, tt.want)
		}
	}
}

func TestDockerRestartsOnlyIfItKeepsThePortOfItsOldSwarm(t *testing.T) {
	const standIns = `docker() { echo inactive; }; sleep() { :; }; timeout() { echo "$3 $4"; }
		grep() { echo "$SOCKET" | command grep "$1" "$2"; }
	`
	for socket, want := range map[string]string{
		"0: 00000000000000000000000000000000:1F0A 00000000000000000000000000000000:0000 0A": "restart docker.service\n",
		"0: 0100007F:1F0A 0100007F:9C40 06":                                                 "", // a closed connection
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", standIns+Text("abandon-swarm.sh"))
		cmd.Env = append(os.Environ(), "SOCKET="+socket)
		if got, err := cmd.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("with the socket %s, it prints %q: %v", socket, got, err)
		}
	}
}

func TestTheRuleForTheMeshIsSavedOnceBeforeTheOthers(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, os.Symlink("/bin/true", filepath.Join(dir, "iptables")))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	const head = "# Ours\n*nat\n-A OUTPUT -j ACCEPT\nCOMMIT\n*filter\n:INPUT DROP [0:0]\n"
	for _, rest := range []string{"COMMIT\n", "-A INPUT -j REJECT\nCOMMIT\n*raw\nCOMMIT\n", "[1:60] -A INPUT -j DROP\nCOMMIT\n"} {
		path := filepath.Join(dir, "rules")
		must.NoError(t, os.WriteFile(path, []byte(head+rest), 0o600))
		for range 2 {
			run(t, dir, "allow-mesh.sh", "mesh0", path)
		}
		if got := run(t, dir, "read-file.sh", path); got != head+"-A INPUT -i mesh0 -j ACCEPT\n"+rest {
			t.Errorf("the rules are:\n%s", got)
		}
	}
}
