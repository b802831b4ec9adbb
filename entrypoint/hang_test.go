package entrypoint

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/child"
	"waypoint/entrypoint/files"
	"waypoint/test/must"
)

const (
	envHang    = "TEST_HANG"  // a named pipe: writing a file whose content begins so waits for its writer
	envForks   = "TEST_FORKS" // what happens at each start of a process, a letter each
	stuck      = "stuck "     // how such a content begins
	exitsWith9 = `trap "exit 9" TERM; echo "run A=$A."; while :; do sleep 60 & wait $!; done`
	notWritten = "not written yet"
	configWait = 4500 * time.Millisecond
	tick       = time.Millisecond
	forkFine   = '.'
	forkBusy   = 'b' // fails for want of something
	forkSlow   = 's' // returns when the process has ended and been reaped
)

// injectFaults lets drives and forks fail as a test wants it.
func (c *Config) injectFaults() {
	if pipe := os.Getenv(envHang); pipe != "" {
		c.writeFile = hanging(pipe)
	}
	forks, n := os.Getenv(envForks), atomic.Int32{}
	c.startProcess = func(path string, argv []string, attr *os.ProcAttr) (int, error) {
		kind := forkFine
		if i := int(n.Add(1)) - 1; i < len(forks) {
			kind = rune(forks[i])
		}
		if kind == forkBusy {
			return 0, &fs.PathError{Op: "fork/exec", Path: path, Err: syscall.EAGAIN}
		}
		pid, err := child.StartProcess(path, argv, attr)
		for kind == forkSlow && err == nil && syscall.Kill(pid, 0) == nil {
			<-time.After(tick)
		}
		return pid, err
	}
}

func hanging(pipe string) files.WriteFunc {
	return func(file *os.File, data []byte) (int, error) {
		if strings.HasPrefix(string(data), stuck) {
			if _, err := os.ReadFile(pipe); err != nil {
				return 0, err
			}
		}
		return file.Write(data)
	}
}

// drive returns a named pipe that stands for a hanging drive, and ends its hanging.
func drive(t *testing.T) (pipe string, answer func()) {
	t.Helper()
	pipe = filepath.Join(t.TempDir(), "drive")
	must.NoError(t, syscall.Mkfifo(pipe, 0o600))
	return pipe, func() {
		t.Helper()
		f, err := os.OpenFile(pipe, os.O_WRONLY, 0)
		must.NoError(t, err)
		must.NoError(t, f.Close())
	}
}

func withFile(path, content string, reload entrypointpb.Reload) func(*entrypointpb.Config) {
	return func(c *entrypointpb.Config) {
		c.Files, c.Reload, c.Signal = []*entrypointpb.ConfigFile{configFile(path, content)}, reload, int32(syscall.SIGHUP)
	}
}

func TestFirstStartDoesNotWaitForAHangingDrive(t *testing.T) {
	t.Parallel()
	pipe, answer := drive(t)
	path := filepath.Join(t.TempDir(), "file")
	h := homes(t, 1)[0]
	h.send(config(1, "A", "1"), withFile(path, stuck, entrypointpb.Reload_RELOAD_RESTART))
	p := start(t, options{servers: []*home{h}, wait: configWait, env: []string{envHang + "=" + pipe}}, "sh", "-c", exitsWith9)
	p.waitForStdout("run A=1.")
	p.waitForStderr(notWritten)
	if _, err := os.Stat(path); err == nil {
		t.Error("the file was written")
	}
	answer()
	h.until("the file", func() bool { _, err := os.Stat(path); return err == nil })
	h.send(config(2, "A", "2"), withFile(path, stuck+"again", entrypointpb.Reload_RELOAD_RESTART))
	p.waitForStdout("run A=2.")
	p.signal(syscall.SIGTERM)
	p.wantExit(9)
	hasContent(t, path, stuck, 0o600)
}

func TestSignalIsSentWhenTheDriveAnswers(t *testing.T) {
	t.Parallel()
	pipe, answer := drive(t)
	path := filepath.Join(t.TempDir(), "file")
	h := homes(t, 1)[0]
	h.send(config(1), withFile(path, "one", entrypointpb.Reload_RELOAD_SIGNAL))
	p := start(t, options{servers: []*home{h}, env: []string{"F=" + path, envHang + "=" + pipe}}, "sh", "-c", reader)
	p.waitForStdout("one.")
	second := h.send(config(2), withFile(path, stuck+"two", entrypointpb.Reload_RELOAD_SIGNAL))
	p.waitForStderr(notWritten)
	p.signal(syscall.SIGWINCH) // is passed on, to no effect
	if strings.Contains(p.out.String(), "hup") {
		t.Error("signalled before the file was written")
	}
	answer()
	p.waitForStdout("hup " + stuck + "two")
	h.until("the report", func() bool { return string(h.child.GetConfigHash()) == string(second.GetHash()) })
	h.send(config(3), withFile(path, stuck+"three", entrypointpb.Reload_RELOAD_SIGNAL))
	p.signal(syscall.SIGTERM)
	p.wantExit(0)
}

func TestRequiredFilesOnAHangingDrive(t *testing.T) {
	t.Parallel()
	for _, answers := range []bool{true, false} {
		pipe, answer := drive(t)
		h := homes(t, 1)[0]
		h.send(config(1, "A", "1"), withFile(filepath.Join(t.TempDir(), "file"), stuck, entrypointpb.Reload_RELOAD_RESTART))
		env := []string{envHang + "=" + pipe, EnvRequireConfig + "=1"}
		p := start(t, options{servers: []*home{h}, wait: time.Millisecond, env: env}, "sh", "-c", exitsWith9)
		p.waitForStderr(notWritten)
		if p.out.String() != "" {
			t.Errorf("started: %s", p.out.String())
		}
		want := 128 + int(syscall.SIGTERM)
		if answers {
			answer()
			p.waitForStdout("run A=1.")
			want = 9
		}
		p.signal(syscall.SIGTERM)
		p.wantExit(want)
	}
}

func TestProcessThatExitsDuringItsStart(t *testing.T) {
	t.Parallel()
	p := start(t, options{env: []string{envForks + "=s"}}, "sh", "-c", "exit 7")
	p.wantExit(7)
}

func TestTemporaryStartFailureIsRetried(t *testing.T) {
	t.Parallel()
	t.Run("first", func(t *testing.T) {
		t.Parallel()
		p := start(t, options{env: []string{envForks + "=bbbb"}}, "sh", "-c", "echo started; exit 5")
		if got := p.code(); got != 5 || p.out.String() != "started\n" {
			t.Errorf("exit status %d, %q", got, p.out.String())
		}
		if got := strings.Count(p.err.String(), "retrying"); got != 1 {
			t.Errorf("logged %d times", got)
		}
	})
	t.Run("first, too often", func(t *testing.T) {
		t.Parallel()
		p := start(t, options{env: []string{envForks + "=bbbbb"}}, "true")
		p.wantExit(126)
	})
	t.Run("restart", func(t *testing.T) {
		t.Parallel()
		h := configuredHomes(t, 1, "A", "1")[0]
		p := start(t, options{servers: []*home{h}, env: []string{envForks + "=.bb"}}, "sh", "-c", exitsWith9)
		p.waitForStdout("run A=1.")
		h.send(config(2, "A", "2"), nil)
		p.waitForStdout("run A=2.")
		p.signal(syscall.SIGTERM)
		p.wantExit(9)
	})
}

func TestPathThatHidesTheCommandIsIgnored(t *testing.T) {
	t.Parallel()
	h := configuredHomes(t, 1, "PATH", "/no/such/folder", "A", "1")[0]
	p := start(t, options{servers: []*home{h}}, "sh", "-c", "echo A=$A; exit 6")
	if got := p.code(); got != 6 || p.out.String() != "A=\n" {
		t.Errorf("exit status %d, %q", got, p.out.String())
	}
	p.waitForStderr("starting it without")
	p = start(t, options{servers: []*home{h}, env: []string{EnvRequireConfig + "=1"}}, "sh", "-c", "exit 6")
	if got := p.code(); got != 127 {
		t.Errorf("with a required configuration: exit status %d", got)
	}
}

func TestRequiredFileWithoutItsOwnerIsThere(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	h := homes(t, 1)[0]
	h.send(config(1, "A", "1"), func(c *entrypointpb.Config) {
		c.Files = []*entrypointpb.ConfigFile{configFile(path, "x")}
		c.Files[0].Owner = "no-such-user-here"
	})
	p := start(t, options{servers: []*home{h}, env: []string{EnvRequireConfig + "=1"}}, "sh", "-c", exitsWith9)
	p.waitForStdout("run A=1.")
	p.waitForStderr("no-such-user-here")
	hasContent(t, path, "x", 0o600)
}
