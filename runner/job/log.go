package job

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"waypoint/api/jobpb"
	"waypoint/api/runnerpb"
	"waypoint/internal/headtail"
	"waypoint/internal/redact"
	"waypoint/internal/token"
)

const (
	maxOutput     = 1 << 20   // bytes of an attempt's output that are kept, half from each end
	maxStoredZstd = 384 << 10 // bytes of compressed output, which must fit into one log entry
	maxText       = 4 << 10   // how many bytes of an error or of a stage's message are recorded
)

// Log is what users see of an attempt: its output and the states of its stages, without its secrets. It is safe for
// concurrent use.
type Log struct {
	buf     *headtail.Buffer // has the beginning and the end of the output
	output  *redact.Writer   // writes to buf
	changed func()

	mu     sync.Mutex
	stages []StageState
	hidden []string // all secrets that the job has had so far
}

// StageState is the latest state of a stage.
type StageState struct {
	*jobpb.Stage
	Version int // counts the stage's changes, so that a stream knows what it has sent
}

// NewLog returns an empty log that calls changed after each change.
func NewLog(changed func()) *Log {
	buf := headtail.New(maxOutput)
	return &Log{buf: buf, output: redact.New(buf), changed: changed}
}

// Write appends to the output. It never fails or blocks.
func (l *Log) Write(p []byte) (int, error) {
	defer l.changed()
	return l.output.Write(p)
}

// Heading prints a line that the command line shows as a heading.
func (l *Log) Heading(text string) { fmt.Fprintf(l, "==> %s\n", text) }

// Hide keeps more secrets out of the output, the stages and the errors of the job.
func (l *Log) Hide(secrets ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hidden = append(l.hidden, secrets...)
	l.output.Hide(l.hidden)
}

// Redact masks the secrets in a text.
func (l *Log) Redact(text string) string { return l.output.Text(text) }

// RecordText prepares a text for a record that viewers read. It masks secrets and tokens, truncates the text, and makes
// it valid UTF-8.
func (l *Log) RecordText(text string) string {
	text = l.Redact(text)
	return strings.ToValidUTF8(token.Mask(text[:min(len(text), maxText)]), "?")
}

// ErrorText returns the RecordText of an error, or "" for nil.
func (l *Log) ErrorText(err error) string {
	if err == nil {
		return ""
	}
	return l.RecordText(err.Error())
}

// SetStage records the state of a stage.
func (l *Log) SetStage(s *jobpb.Stage) {
	defer l.changed()
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, old := range l.stages {
		if old.GetName() == s.GetName() && old.GetApp() == s.GetApp() {
			if s.GetCommit() == "" { // The report that had the commit may not have been sent yet.
				s.Commit = old.GetCommit()
			}
			l.stages[i] = StageState{s, old.Version + 1}
			return
		}
	}
	l.stages = append(l.stages, StageState{s, 1})
}

// Stages returns the stages in the order in which they have begun.
func (l *Log) Stages() []StageState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.stages)
}

// Buffer returns the output.
func (l *Log) Buffer() *headtail.Buffer { return l.buf }

// Close ends the output.
func (l *Log) Close() {
	_ = l.output.Flush() // Writing to the buffer never fails.
	l.buf.Close()
}

// Pack compresses the output into finish. It truncates the output until the result fits into a log entry.
func (l *Log) Pack(finish *runnerpb.Finish) error {
	finish.OutputBytes = l.buf.Total()
	if finish.OutputBytes == 0 {
		return nil
	}
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		finish.OutputTruncated = true
		return err
	}
	defer encoder.Close()
	for limit := maxOutput; ; limit /= 2 {
		text, truncated := l.buf.Bytes(limit)
		finish.OutputTruncated = truncated
		finish.OutputZstd = encoder.EncodeAll(text, nil)
		if len(finish.OutputZstd) <= maxStoredZstd {
			return nil
		}
	}
}
