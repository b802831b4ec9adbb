// Package logfile appends lines to a file and rotates it by size. Callers never wait for the
// disk: lines that it does not take in time are dropped and counted.
//
// It must not know what the lines say.
package logfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/task"
)

const (
	maxWaiting = 4 << 20                // bytes of lines that wait for the disk
	gather     = 100 * time.Millisecond // how long lines gather, since opening the file costs more than writing them
	retryPause = time.Second
	warnPause  = time.Minute
)

// Config configures a Log.
type Config struct {
	Path    string
	MaxSize int64 // bytes; the file is renamed to PATH.1 before it grows larger
	Keep    int   // how many renamed files stay: PATH.1 is the newest of them
	Logger  hclog.Logger
}

// Log is a file of lines. Run writes them.
type Log struct {
	cfg    Config
	wake   chan struct{} // has one slot; signals that lines are waiting
	warned time.Time     // zero unless the last write has failed; belongs to Run

	mu      sync.Mutex
	waiting []byte
	dropped uint64
}

// Open returns the log in a file, which must be writable. It creates the file if that is missing.
func Open(cfg Config) (*Log, error) {
	l := &Log{cfg: cfg, wake: make(chan struct{}, 1)}
	return l, l.write(nil)
}

// Add adds a line, given without its end.
func (l *Log) Add(line []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting)+len(line) >= maxWaiting {
		l.dropped++
		return
	}
	l.waiting = append(append(l.waiting, line...), '\n')
	task.Wake(l.wake)
}

// Dropped returns how many lines will never be in the file.
func (l *Log) Dropped() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}

// Run writes the lines until ctx ends, and returns nil after it has written all that were added
// before. If that fails, it logs the error and, until ctx ends, tries again.
func (l *Log) Run(ctx context.Context) error {
	for {
		last := ctx.Err() != nil
		err := l.flush(last)
		l.report(err)
		if last {
			return nil
		}
		pause := gather
		if err != nil {
			pause = retryPause
		} else {
			select {
			case <-l.wake:
			case <-ctx.Done():
			}
		}
		_ = task.Sleep(ctx, pause)
	}
}

// flush writes the waiting lines. If that fails, they wait for the next flush, or count as dropped if this flush is
// the last.
func (l *Log) flush(last bool) error {
	l.mu.Lock()
	lines := l.waiting
	l.waiting = nil
	l.mu.Unlock()
	if len(lines) == 0 {
		return nil
	}
	err := l.write(lines)
	if err == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if last {
		l.dropped += uint64(bytes.Count(lines, []byte("\n")))
	} else {
		l.waiting = append(lines, l.waiting...)
	}
	return err
}

// report logs once a minute that lines cannot be written, and logs when they can be written again.
func (l *Log) report(err error) {
	switch {
	case err != nil && time.Since(l.warned) > warnPause:
		l.warned = time.Now()
		l.cfg.Logger.Error("cannot write the file", "file", l.cfg.Path, "dropped", l.Dropped(), "error", err)
	case err == nil && !l.warned.IsZero():
		l.warned = time.Time{}
		l.cfg.Logger.Warn("the file can be written again", "file", l.cfg.Path, "dropped", l.Dropped())
	}
}

// write appends lines to the file, all or none. It opens the file each time, so that other
// programs can rename or delete it.
func (l *Log) write(lines []byte) error {
	info, err := os.Stat(l.cfg.Path)
	if err == nil && info.Size() > 0 && info.Size()+int64(len(lines)) > l.cfg.MaxSize {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(l.cfg.Path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	before, err := file.Stat()
	if err == nil {
		var n int
		if n, err = file.Write(lines); err != nil && n > 0 {
			err = errors.Join(err, file.Truncate(before.Size()))
		}
	}
	return errors.Join(err, file.Close())
}

// rotate makes room for a new file: PATH becomes PATH.1, PATH.1 becomes PATH.2, and so on.
func (l *Log) rotate() error {
	for n := l.cfg.Keep; n > 0; n-- {
		if err := os.Rename(l.name(n-1), l.name(n)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if l.cfg.Keep == 0 {
		return os.Remove(l.cfg.Path)
	}
	return nil
}

// name returns the path of the n-th file; 0 is the one that is written.
func (l *Log) name(n int) string {
	if n == 0 {
		return l.cfg.Path
	}
	return fmt.Sprintf("%s.%d", l.cfg.Path, n)
}
