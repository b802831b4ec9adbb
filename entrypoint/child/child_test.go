package child

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/entrypoint/files"
	"waypoint/test/must"
)

const testTimeout = 20 * time.Second

func TestDebounce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fired := func(d *debounce) bool {
			select {
			case <-d.timer.C:
				return true
			default:
				return false
			}
		}
		d := &debounce{timer: stoppedTimer()}
		for range 12 {
			d.trigger()
			<-time.After(debounceQuiet / 2)
			if fired(d) {
				t.Fatal("it does not wait for further changes")
			}
		}
		<-time.After(debounceQuiet)
		if !fired(d) {
			t.Error("it still waits after the last change")
		}
		d.stop()
		began, changes := time.Now(), 0
		for ; !fired(d); changes++ {
			d.trigger()
			<-time.After(debounceQuiet / 2)
		}
		if took := time.Since(began); took < debounceMax || took > debounceMax+debounceQuiet {
			t.Errorf("it waits %s while changes continue, want %s", took, debounceMax)
		}
	})
}

func TestOnlyTheNewestFileUpdateWaits(t *testing.T) {
	dir, release := t.TempDir(), make(chan struct{})
	with := func(name string) *settings {
		return &settings{files: []*entrypointpb.ConfigFile{{Path: filepath.Join(dir, name), Content: name}}}
	}
	w := newFileWriter(files.NewSet(func(file *os.File, data []byte) (int, error) {
		<-release
		return file.Write(data)
	}), nil)
	defer w.close(testTimeout)
	if w.update(&fileUpdate{settings: &settings{}, rewrite: true}) {
		t.Error("there is something to write without files")
	}
	first, third := &fileUpdate{settings: with("a")}, &fileUpdate{settings: with("c"), signal: true}
	w.update(first)
	w.update(&fileUpdate{settings: with("b"), rewrite: true})
	w.update(third)
	if !w.signalPending(with("c")) || w.signalPending(with("b")) {
		t.Error("it does not know the latest update")
	}
	close(release)
	if got := <-w.done; got != first || w.finished() {
		t.Error("the first update is not written first")
	}
	if got := <-w.done; got != third || !third.rewrite || third.missing() || !w.finished() {
		t.Errorf("written: %+v", got)
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 || entries[0].Name() != "c" {
		t.Errorf("files: %v, %v", entries, err)
	}
}

func TestPanicWhileWritingFilesIsAFailure(t *testing.T) {
	w := newFileWriter(files.NewSet(func(*os.File, []byte) (int, error) { panic("defect") }), nil)
	w.update(&fileUpdate{settings: &settings{files: []*entrypointpb.ConfigFile{{Path: filepath.Join(t.TempDir(), "f"), Content: "x"}}}})
	if got := <-w.done; !got.missing() || !w.finished() {
		t.Errorf("written: %+v", got)
	}
	w.close(testTimeout)
}

func TestLookPath(t *testing.T) {
	dir := t.TempDir()
	for name, mode := range map[string]fs.FileMode{"tool": 0o755, "text": 0o644} {
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, mode))
	}
	env := []string{"PATH=/nowhere:" + dir}
	if got, err := LookPath(env, "tool"); err != nil || got != filepath.Join(dir, "tool") {
		t.Errorf("%q, %v", got, err)
	}
	for command, want := range map[string]struct {
		err  error
		text string
	}{"text": {fs.ErrPermission, "text: permission denied"}, "nosuch": {fs.ErrNotExist, "nosuch: command not found"}} {
		if _, err := LookPath(env, command); !errors.Is(err, want.err) || !strings.Contains(err.Error(), want.text) {
			t.Errorf("%s: %v", command, err)
		}
	}
}

// An orphan may have had the PID of a new process before.
func TestStatusOfAnOrphanIsNotThatOfANewProcess(t *testing.T) {
	stdin, keepOpen, err := os.Pipe()
	must.NoError(t, err)
	defer stdin.Close()
	defer keepOpen.Close()
	running, err := os.StartProcess("/bin/sh", []string{"sh", "-c", "read x"}, &os.ProcAttr{Files: []*os.File{stdin}})
	must.NoError(t, err)
	defer func() {
		_ = running.Kill()
		_, _ = running.Wait()
	}()
	p := &Process{PID: running.Pid, Exited: make(chan struct{}), paused: make(chan struct{}, 1)}
	r := &Reaper{started: map[int]*Process{p.PID: p}, early: map[int]syscall.WaitStatus{p.PID: 3 << 8}}
	r.recordEarly(p)
	if r.started[p.PID] != p || len(r.early) != 0 {
		t.Errorf("it is recorded as exited with code %d", p.ExitCode)
	}
}
