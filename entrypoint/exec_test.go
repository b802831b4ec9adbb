package entrypoint

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/errpb"
	"waypoint/api/execpb"
	"waypoint/errs"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// attachedChild starts an entrypoint whose child has configuration A=1.
func attachedChild(t *testing.T) (*home, *program) {
	t.Helper()
	h := configuredHomes(t, 1, "A", "1")
	p := start(t, options{servers: h}, "sh", "-c", runsUntilTerm)
	p.waitForStdout("A=1")
	return h[0], p
}

func shell(script string) *execpb.Open {
	return &execpb.Open{Argv: []string{"sh", "-c", script}, TokenId: "alice"}
}

func TestExecRunsInTheAppsEnvironment(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s := h.exec(shell(`echo "A=$A IMAGE=$FROM_IMAGE"; env | grep -c ` + ownPrefix + `; echo oops >&2; exit 3`))
	s.wantExit(3)
	if string(s.stdout) != "A=1 IMAGE=image\n0\n" || string(s.stderr) != "oops\n" {
		t.Errorf("stdout %q, stderr %q", s.stdout, s.stderr)
	}
	if s.opened.GetPid() == 0 || s.opened.GetInstanceId() != h.hellos[0].GetInstanceId() {
		t.Errorf("opened %v", s.opened)
	}
}

func TestExecInput(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	open := shell(`wc -c`)
	open.Stdin = true
	s := h.exec(open)
	for range 100 {
		s.input(strings.Repeat("x", 10_000))
	}
	s.send(&execpb.Input{Kind: &execpb.Input_StdinEof{StdinEof: true}})
	if got := s.exit(); got != 0 || strings.TrimSpace(string(s.stdout)) != "1000000" {
		t.Errorf("exit code %d, output %q", got, s.stdout)
	}
	s = h.exec(shell(`cat; echo end`)) // without input: end of file at once
	if got := s.exit(); got != 0 || string(s.stdout) != "end\n" {
		t.Errorf("exit code %d, output %q", got, s.stdout)
	}
}

func TestExecOnATerminal(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	open := shell(`stty size; echo "TERM=$TERM"; echo ready
		while read line; do stty size; echo "got $line"; done; echo eof; exit 2`)
	open.Tty, open.Term, open.Stdin = true, "xterm-test", true
	open.Size = &execpb.WindowSize{Rows: 33, Columns: 101}
	s := h.exec(open)
	has := func(text string) func(string) bool {
		return func(out string) bool { return strings.Contains(out, text) }
	}
	s.reads(has("ready"))
	for _, want := range []string{"33 101", "TERM=xterm-test"} {
		if !strings.Contains(string(s.stdout), want) {
			t.Errorf("%q is not in %q", want, s.stdout)
		}
	}
	s.send(&execpb.Input{Kind: &execpb.Input_Size{Size: &execpb.WindowSize{Rows: 20, Columns: 70}}})
	s.input("hello\n")
	s.reads(has("got hello"))
	s.reads(has("20 70"))
	s.send(&execpb.Input{Kind: &execpb.Input_StdinEof{StdinEof: true}})
	if got := s.exit(); got != 2 || !strings.Contains(string(s.stdout), "eof") {
		t.Errorf("exit code %d, output %q", got, s.stdout)
	}
}

func TestExecInterruptedOnATerminal(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	open := shell(`trap "exit 42" INT; echo ready; while :; do sleep 1; done`)
	open.Tty, open.Stdin = true, true
	s := h.exec(open)
	s.reads(func(out string) bool { return strings.Contains(out, "ready") })
	s.input("\x03")
	s.wantExit(42)
}

func TestExecForwardsSignals(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s := h.exec(shell(`trap "exit 42" USR1; echo ready; while :; do sleep 60 & wait $!; done`))
	s.reads(func(out string) bool { return out == "ready\n" })
	s.send(&execpb.Input{Kind: &execpb.Input_Signal{Signal: int32(syscall.SIGUSR1)}})
	s.wantExit(42)
	s = h.exec(shell(`kill -SEGV $$`))
	s.wantExit(128 + int(syscall.SIGSEGV))
}

func TestClosedExecEndsItsProcesses(t *testing.T) {
	t.Parallel()
	for name, tty := range map[string]bool{"pipes": false, "terminal": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, _ := attachedChild(t)
			open := shell(`trap "" HUP TERM; sleep 600 & echo "$! $$ ready"; while :; do sleep 60; done`)
			open.Tty = tty
			s := h.exec(open)
			s.reads(func(out string) bool { return strings.Contains(out, "ready") })
			pids := strings.Fields(string(s.stdout))[:2]
			s.send(&execpb.Input{Kind: &execpb.Input_Close{Close: true}})
			if got := s.exit(); got != 137 && got != 129 {
				t.Errorf("exit code %d", got)
			}
			for _, pid := range pids {
				wait.For(t, testTimeout, "process "+pid+" to end", func() bool { return !alive(pid) })
			}
		})
	}
}

// A client that goes away, or a canceled before_release, must not cut off a database migration.
func TestClosedExecFinishesItsWork(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s := h.exec(shell(`sh -c 'trap "sleep 0.3; echo finished; exit" TERM; echo ready; while :; do sleep 0.01; done'; exit`))
	s.reads(func(out string) bool { return strings.Contains(out, "ready") })
	s.send(&execpb.Input{Kind: &execpb.Input_Close{Close: true}})
	s.exit()
	if !strings.Contains(string(s.stdout), "finished") {
		t.Errorf("output is %q", s.stdout)
	}
}

// shellWithJob opens an interactive bash, and returns the process of a job in its background.
func (h *home) shellWithJob() (s *execStream, pid string) {
	h.t.Helper()
	s = h.exec(&execpb.Open{Argv: []string{"bash", "--norc", "-i"}, Tty: true, Stdin: true})
	s.input("sleep 600 &\n")
	s.input("echo job=$! ready\n")
	said := regexp.MustCompile(`job=(\d+) ready`)
	s.reads(said.MatchString)
	return s, said.FindStringSubmatch(string(s.stdout))[1]
}

func TestHangUpEndsTheJobsOfAShell(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s, pid := h.shellWithJob()
	s.send(&execpb.Input{Kind: &execpb.Input_Close{Close: true}})
	s.exit()
	wait.Within(t, testTimeout/2, "the job to end", func() bool { return !alive(pid) })
}

func TestShellThatEndsLeavesNoJobs(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s, pid := h.shellWithJob()
	s.input("exit 3\n")
	s.wantExit(3)
	wait.Within(t, testTimeout/2, "the job to end", func() bool { return !alive(pid) })
}

func TestOutputOfRemainingProcessesEnds(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		ask    bool
		script string
	}{
		"by itself": {false, `while sleep 0.05; do echo x; done`},
		"a flood":   {false, `exec yes`},
		"on demand": {true, `exec yes`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, _ := attachedChild(t)
			open := shell(`setsid sh -c "echo left=\$\$; $0" & read -r x; exit 5`)
			open.Argv, open.Stdin = append(open.Argv, tt.script), true
			s := h.exec(open)
			said := regexp.MustCompile(`left=(\d+)\n`)
			s.reads(said.MatchString)
			pid, err := strconv.Atoi(said.FindStringSubmatch(string(s.stdout))[1])
			must.NoError(t, err)
			s.input("exit\n")
			began, limit := time.Now(), 10*time.Second+testTimeout/2
			if tt.ask {
				wait.For(t, testTimeout, "the command to end", func() bool { return !alive(fmt.Sprint(s.opened.GetPid())) })
				s.send(&execpb.Input{Kind: &execpb.Input_Close{Close: true}})
				limit = testTimeout / 2
			}
			s.ackDelay = 50 * time.Millisecond
			code := s.exit()
			took := time.Since(began)
			_ = syscall.Kill(pid, syscall.SIGKILL)
			if code != 5 || took > limit {
				t.Errorf("exit code %d after %s", code, took)
			}
		})
	}
}

func TestExecRefusesWhatItCannotStart(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	for name, tt := range map[string]struct {
		argv []string
		want errpb.Kind
	}{
		"unknown command": {[]string{"no-such-command"}, errs.NotFound},
		"no command":      {nil, errs.Invalid},
		"a folder":        {[]string{"/tmp"}, errs.Invalid},
	} {
		s := h.exec(&execpb.Open{Argv: tt.argv})
		if got := s.next().GetRefused(); got.GetKind() != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestExecEndsWhileAProcessKeepsItsOutputOpen(t *testing.T) {
	t.Parallel()
	h, _ := attachedChild(t)
	s := h.exec(shell(`setsid sleep 30 & echo $!; exit 5`))
	began := time.Now()
	if got := s.exit(); got != 5 || time.Since(began) > testTimeout/2 {
		t.Errorf("exit code %d after %s", got, time.Since(began))
	}
}
