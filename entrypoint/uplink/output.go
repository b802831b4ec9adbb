package uplink

import (
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/logspb"
	"waypoint/internal/task"
	"waypoint/internal/terminal"
)

const (
	partialDelay = 100 * time.Millisecond // the time until an unfinished line is logged
	copyBuffer   = 16 << 10               // bytes
)

// Outputs log the child's standard output and standard error and pass them on
// unchanged. A child writes to a pipe instead of our own stream, except that a
// terminal stays a terminal and is not logged. The pipes outlive a child, so a
// restart loses nothing.
type Outputs struct {
	Stdout, Stderr *os.File // for the child

	log     *LogBuffer
	rotate  int64 // the size at which a file is rotated; 0 turns rotation off
	pipes   []*pipe
	copiers sync.WaitGroup
	copied  atomic.Uint64 // bytes
	blocked atomic.Int32  // writes in progress

	rotating sync.Mutex
}

type pipe struct {
	source      logspb.Source
	from        *os.File // our end
	child       *os.File // the child's end; nil if this process does not have it
	passThrough *os.File // our own stream
}

// OpenOutputs makes the pipes and starts to copy. If stdout is a file, it is rotated when
// it has the given number of bytes, unless that is 0. After an error the child has to
// write to stdout and stderr directly.
func OpenOutputs(log *LogBuffer, stdout, stderr *os.File, rotate int) (*Outputs, error) {
	o := &Outputs{Stdout: stdout, Stderr: stderr, log: log, rotate: int64(rotate)}
	for _, s := range []struct {
		source logspb.Source
		file   **os.File
	}{{logspb.Source_SOURCE_STDOUT, &o.Stdout}, {logspb.Source_SOURCE_STDERR, &o.Stderr}} {
		own := *s.file
		if terminal.Is(own) {
			continue
		}
		from, child, err := os.Pipe()
		if err != nil {
			o.close()
			return nil, err
		}
		*s.file = child
		o.pipes = append(o.pipes, &pipe{source: s.source, from: from, child: child, passThrough: own})
	}
	o.start()
	return o, nil
}

// ReadOutputs is OpenOutputs for pipes that another process has made. It takes their reading ends.
func ReadOutputs(log *LogBuffer, fromStdout, fromStderr, stdout, stderr *os.File) *Outputs {
	o := &Outputs{log: log, pipes: []*pipe{
		{source: logspb.Source_SOURCE_STDOUT, from: fromStdout, passThrough: stdout},
		{source: logspb.Source_SOURCE_STDERR, from: fromStderr, passThrough: stderr},
	}}
	o.start()
	return o
}

func (o *Outputs) start() {
	for _, p := range o.pipes {
		o.copiers.Go(func() { o.copy(p) })
	}
}

// copy logs and passes on one stream until nobody can write to it any more. It logs
// first: if our own stream blocks, the child waits as it would without us, but the
// line is in the log.
func (o *Outputs) copy(p *pipe) {
	lines := &lineSplitter{log: o.log, source: p.source}
	failed := false // a panic in the log costs the log, not the output
	logSafely := func(do func()) {
		failed = failed || task.Protect(func() error { do(); return nil }) != nil
	}
	defer logSafely(lines.flush)
	buffer := make([]byte, copyBuffer)
	for {
		var deadline time.Time
		if lines.pending() && !failed {
			deadline = time.Now().Add(partialDelay)
		}
		_ = p.from.SetReadDeadline(deadline)
		n, err := p.from.Read(buffer)
		logSafely(func() { lines.write(buffer[:n]) })
		if n > 0 {
			// An error must end neither the child nor its log, and the next write may succeed: a pipe may get
			// another reader, and a full disk may get free space.
			o.blocked.Add(1)
			_, _ = p.passThrough.Write(buffer[:n])
			if o.rotate > 0 {
				o.rotateFile(p.passThrough)
			}
			o.blocked.Add(-1)
		}
		o.copied.Add(uint64(n))
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			logSafely(lines.flush)
		case err != nil:
			return
		}
	}
}

// Finish copies what is still in the pipes after the last child. It gives up in three cases: nothing was copied for
// the time idle, since a process outside of the child's group may keep a pipe open; our own streams have not taken
// the rest within limit; or interrupts returns true for a signal.
func (o *Outputs) Finish(idle, limit time.Duration, signals <-chan os.Signal, interrupts func(os.Signal) bool) {
	for _, p := range o.pipes {
		p.child.Close()
	}
	done := make(chan struct{})
	go func() {
		o.copiers.Wait()
		close(done)
	}()
	timeout := time.NewTimer(limit)
	defer timeout.Stop()
	ticker := time.NewTicker(max(idle, time.Millisecond))
	defer ticker.Stop()
	for before := o.copied.Load(); ; {
		select {
		case <-done:
			return
		case <-timeout.C:
			return
		case sig := <-signals:
			if interrupts(sig) {
				return
			}
		case <-ticker.C:
			now := o.copied.Load()
			if now == before && o.blocked.Load() == 0 {
				return
			}
			before = now
		}
	}
}

func (o *Outputs) close() {
	for _, p := range o.pipes {
		p.from.Close()
		p.child.Close()
	}
}
