package job

import (
	"bytes"
	"fmt"
	"io"
	"sync"
)

// prefixWriter passes on whole lines, each with a prefix, so that the output of several apps does not mix within a
// line. It is safe for concurrent use.
type prefixWriter struct {
	out    io.Writer
	prefix string

	mu      sync.Mutex
	partial []byte // what was written after the last newline
}

// Write never fails, like the output of a job.
func (w *prefixWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for line := range bytes.Lines(p) {
		w.partial = append(w.partial, line...)
		if bytes.HasSuffix(line, []byte("\n")) || len(w.partial) >= maxOutput {
			w.writeLine()
		}
	}
	return len(p), nil
}

// flush passes on a last line that lacks its newline.
func (w *prefixWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.partial) > 0 {
		w.writeLine()
	}
}

// writeLine passes on partial as a line. The caller holds mu.
func (w *prefixWriter) writeLine() {
	line := bytes.TrimRight(w.partial, "\r\n")
	// A progress bar overwrites its line, and would overwrite the prefix with it.
	line = line[bytes.LastIndexByte(line, '\r')+1:]
	fmt.Fprintf(w.out, "%s%s\n", w.prefix, line)
	w.partial = w.partial[:0]
}
