package logfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 10 * time.Second

// start returns a log that is written until stop is called.
func start(t *testing.T, cfg Config) (l *Log, stop func()) {
	t.Helper()
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	l, err := Open(cfg)
	must.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); _ = l.Run(ctx) }()
	stop = func() { cancel(); <-ended }
	t.Cleanup(stop)
	return l, stop
}

// read returns the content of a file, or "" if there is none.
func read(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func TestFileIsRotatedBySize(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, _ := start(t, Config{Path: path, MaxSize: 20, Keep: 2})
	for n := range 8 {
		l.Add(fmt.Appendf(nil, "line %d", n))
		wait.For(t, patience, "the line to be written", func() bool { return strings.HasSuffix(read(path), fmt.Sprintf("line %d\n", n)) })
	}
	for name, want := range map[string]string{
		path: "line 6\nline 7\n", path + ".1": "line 4\nline 5\n", path + ".2": "line 2\nline 3\n", path + ".3": "",
	} {
		if got := read(name); got != want {
			t.Errorf("%s has %q, want %q", filepath.Base(name), got, want)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

func TestOtherProgramsCanRenameTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	l, stop := start(t, Config{Path: path, MaxSize: 1 << 20})
	l.Add([]byte("one"))
	wait.For(t, patience, "the first line", func() bool { return read(path) == "one\n" })
	must.NoError(t, os.Rename(path, path+".old"))
	l.Add([]byte("two"))
	stop()
	if read(path) != "two\n" || read(path+".old") != "one\n" {
		t.Errorf("the files have %q and %q", read(path), read(path+".old"))
	}
}

func TestLinesWaitForTheDiskAndThenAreDropped(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "mount")
	must.NoError(t, os.Mkdir(dir, 0o700))
	var logged wait.Buffer
	path := filepath.Join(dir, "audit.log")
	l, stop := start(t, Config{Path: path, MaxSize: 1 << 30, Logger: hclog.New(&hclog.LoggerOptions{Output: &logged})})
	must.NoError(t, os.RemoveAll(dir))
	l.Add([]byte("first"))
	wait.For(t, patience, "an error in the log", func() bool { return strings.Contains(logged.String(), "cannot write the file") })
	large := bytes.Repeat([]byte("x"), maxWaiting/2)
	for range 3 {
		l.Add(large)
	}
	if n := l.Dropped(); n != 2 {
		t.Errorf("%d lines were dropped", n)
	}
	must.NoError(t, os.Mkdir(dir, 0o700))
	wait.For(t, patience, "a message that it works again", func() bool { return strings.Contains(logged.String(), "written again") })
	l.Add([]byte("last"))
	stop()
	if text := read(path); !strings.HasPrefix(text, "first\nx") || !strings.HasSuffix(text, "x\nlast\n") {
		t.Errorf("the file has %d bytes", len(text))
	}
}

func TestFileMustBeWritableAtFirst(t *testing.T) {
	_, err := Open(Config{Path: filepath.Join(t.TempDir(), "none", "audit.log")})
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("error %v", err)
	}
}
