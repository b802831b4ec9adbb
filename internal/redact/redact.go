// Package redact hides secrets in text, also when they are written in parts. It must not know
// where secrets come from.
package redact

import (
	"bytes"
	"io"
	"slices"
	"strings"
	"sync"
)

const (
	mask = "***"
	// minLength is the length of the shortest text that is hidden, in bytes. Shorter ones are
	// in most texts.
	minLength = 4
)

// Writer hides secrets in what it passes on. It is safe for concurrent use, but does not find
// a secret whose parts come between those of another writer.
type Writer struct {
	out io.Writer

	mu       sync.Mutex
	patterns [256][]string // by first byte, longest first
	held     []byte        // the end of what was written, if a secret may begin there
}

// New returns a writer that hides nothing yet.
func New(out io.Writer) *Writer { return &Writer{out: out} }

// Hide sets the secrets, in place of earlier ones. Each line of a secret is hidden by itself, also in quotes and
// URLs. The whole secret is also hidden in base64 and hexadecimal. Lines of less than 4 bytes are not hidden.
func (w *Writer) Hide(secrets []string) {
	var patterns []string
	for _, secret := range secrets {
		patterns = append(patterns, forms(secret)...)
	}
	slices.Sort(patterns)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.patterns = [256][]string{}
	for _, pattern := range slices.Compact(patterns) {
		if len(pattern) >= minLength {
			w.patterns[pattern[0]] = append(w.patterns[pattern[0]], pattern)
		}
	}
	for _, list := range w.patterns {
		slices.SortFunc(list, func(a, b string) int { return len(b) - len(a) })
	}
}

// Write passes p on without secrets. It keeps back the end of p while a secret may begin
// there.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var out []byte
	out, w.held = w.redact(append(w.held, p...), false)
	if len(out) == 0 {
		return len(p), nil
	}
	_, err := w.out.Write(out)
	return len(p), err
}

// Flush passes on what was kept back.
func (w *Writer) Flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	out, _ := w.redact(w.held, true)
	w.held = nil
	if len(out) == 0 {
		return nil
	}
	_, err := w.out.Write(out)
	return err
}

// Text returns a text without secrets.
func (w *Writer) Text(text string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	out, _ := w.redact([]byte(text), true)
	return string(out)
}

// redact returns the text without secrets and, unless it is complete, the rest of it that may be the
// beginning of one.
func (w *Writer) redact(text []byte, complete bool) (out, rest []byte) {
	out = make([]byte, 0, len(text))
next:
	for i := 0; i < len(text); {
		for _, pattern := range w.patterns[text[i]] {
			switch left := text[i:]; {
			case bytes.HasPrefix(left, []byte(pattern)):
				out = append(out, mask...)
				i += len(pattern)
				continue next
			case !complete && len(left) < len(pattern) && strings.HasPrefix(pattern, string(left)):
				return out, slices.Clone(left)
			}
		}
		out = append(out, text[i])
		i++
	}
	return out, nil
}
