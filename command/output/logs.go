package output

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/logspb"
	"waypoint/internal/amount"
	"waypoint/internal/logs"
)

// LogOptions change how lines are printed.
type LogOptions struct {
	Times bool // begin each line with the entrypoint's timestamp in UTC
	Raw   bool // do not escape control characters
	JSON  bool // print an object for each line, gap and notice
}

// Logs prints log lines with a prefix per instance. It remembers the last line of
// each instance, so that a resumed stream shows each line once.
//
// It writes all lines of a message at once: fast enough for a whole cluster,
// without delaying a line until the next message.
type Logs struct {
	out, err io.Writer
	style    Style // the style of what is written to out
	errStyle Style
	options  LogOptions

	after    map[string]uint64     // the sequence number of the last line, by instance ID
	apps     map[string]*apppb.Ref // by instance ID
	cut      map[lineKey][]byte    // the first bytes of a character at the end of a partial line
	parts    map[lineKey]*jsonLine // with JSON: the lines whose end is still to come
	held     int                   // the size of the lines in parts, in bytes
	open     lineKey               // without JSON: the partial line that was printed last and has not ended
	text     []byte                // what flush writes to out next
	prefixes map[prefixKey]string  // a cache
}

// prefixKey has all that the prefix of a line depends on.
type prefixKey struct {
	batch string // the ID of the batch: an instance, or a server's sequence of requests
	from  string // the instance that wrote the line, or that answered the request
	mark  string // "|" for the app, "*" for the entrypoint, ">" for a request
}

// maxPrefixes limits the prefix cache.
const maxPrefixes = 1000

// lineKey identifies a source of lines. Each source has at most one partial line.
type lineKey struct {
	instance string
	source   logspb.Source
}

// NewLogs returns a Logs that prints lines to out, and gaps and notices to errOut.
func NewLogs(out, errOut io.Writer, style, errStyle Style, options LogOptions) *Logs {
	return &Logs{
		out:      out,
		err:      errOut,
		style:    style,
		errStyle: errStyle,
		options:  options,
		after:    map[string]uint64{},
		apps:     map[string]*apppb.Ref{},
		cut:      map[lineKey][]byte{},
		parts:    map[lineKey]*jsonLine{},
		prefixes: map[prefixKey]string{},
	}
}

// After returns the position at which to resume a stream: the sequence number of the last line, by instance ID.
func (l *Logs) After() map[string]uint64 { return l.after }

// DropSeen removes the lines from a batch that an earlier batch already had, and remembers the others as seen.
func (l *Logs) DropSeen(batch *logspb.Batch) {
	if batch.GetApp() != nil {
		l.apps[batch.GetInstanceId()] = batch.GetApp()
	}
	kept := batch.Lines[:0]
	after := l.after[batch.GetInstanceId()]
	for _, line := range batch.GetLines() {
		if line.GetSeq() > after {
			after = line.GetSeq()
			if line.GetRequest() != nil {
				line.Data = logs.AppendRequest(nil, line.GetRequest())
			}
			l.joinRune(lineKey{batch.GetInstanceId(), line.GetSource()}, line)
			kept = append(kept, line)
		}
	}
	if len(kept) > 0 {
		l.after[batch.GetInstanceId()] = after
	}
	batch.Lines = kept
}

// joinRune moves a character that is split between two partial lines to the second line.
func (l *Logs) joinRune(key lineKey, line *logspb.Line) {
	if l.options.Raw {
		return
	}
	if len(l.cut) > 0 && l.cut[key] != nil {
		line.Data = append(l.cut[key], line.GetData()...)
		delete(l.cut, key)
	}
	if line.GetPartial() {
		whole, rest := CutRune(line.GetData())
		line.Data = whole
		if len(rest) > 0 {
			l.cut[key] = slices.Clone(rest)
		}
	}
}

// Response prints a message of the stream.
func (l *Logs) Response(resp *logspb.StreamResponse) error {
	defer func() {
		for _, batch := range resp.GetBatches() {
			if batch.GetEnded() {
				delete(l.apps, batch.GetInstanceId())
			}
		}
	}()
	if l.options.JSON {
		if err := l.appendJSON(resp); err != nil {
			return err
		}
		return l.flush()
	}
	if resp.GetNotice() != "" {
		if err := l.Notice(resp.GetNotice()); err != nil {
			return err
		}
	}
	for _, batch := range resp.GetBatches() {
		if err := l.batch(batch); err != nil {
			return err
		}
	}
	return l.flush()
}

// flush writes the buffer to out.
func (l *Logs) flush() error {
	if len(l.text) == 0 {
		return nil
	}
	_, err := l.out.Write(l.text)
	l.text = l.text[:0]
	if cap(l.text) > keptText {
		l.text = nil
	}
	return err
}

// keptText is the largest buffer, in bytes, that is kept for the next message.
const keptText = 1 << 20

// Notice prints a message for the user.
func (l *Logs) Notice(text string) error {
	if err := l.breakLine(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(l.err, l.errStyle.Dim("--- "+Escape(text)+" ---"))
	return err
}

// Close ends the lines that are still partial.
func (l *Logs) Close() error {
	l.appendParts(func(lineKey) bool { return true })
	return l.breakLine()
}

// breakLine lets a message begin on a line of its own.
func (l *Logs) breakLine() error {
	l.endLine()
	return l.flush()
}

func (l *Logs) endLine() {
	if l.open != (lineKey{}) {
		l.open = lineKey{}
		l.text = append(l.text, '\n')
	}
}

func (l *Logs) batch(batch *logspb.Batch) error {
	if gap := batch.GetGap(); gap != nil {
		if err := l.gap(batch, gap); err != nil {
			return err
		}
	}
	for _, line := range batch.GetLines() {
		l.line(batch, line)
	}
	return nil
}

func (l *Logs) gap(batch *logspb.Batch, gap *logspb.Gap) error {
	if err := l.breakLine(); err != nil {
		return err
	}
	lost := amount.Count(gap.GetLines(), "line")
	if gap.GetLines() == 0 {
		lost = "some lines"
	}
	if gap.GetBytes() > 0 {
		lost += " (" + amount.Bytes(gap.GetBytes()) + ")"
	}
	text := fmt.Sprintf("--- %s lost: %s ---", lost, Escape(gap.GetReason()))
	key := origin(batch, nil)
	prefix := l.errStyle.Named(key.from, l.label(key))
	_, err := fmt.Fprintf(l.err, "%s %s\n", prefix, l.errStyle.Warn(text))
	return err
}

// origin returns what the prefix of a line depends on. If line is nil, the prefix is for a gap in the batch.
func origin(batch *logspb.Batch, line *logspb.Line) prefixKey {
	key := prefixKey{batch: batch.GetInstanceId(), from: batch.GetInstanceId(), mark: "|"}
	switch {
	case batch.GetNode() != "":
		key.from = line.GetRequest().GetInstanceId()
		key.mark = ">"
	case line.GetSource() == logspb.Source_SOURCE_ENTRYPOINT:
		key.mark = "*"
	}
	return key
}

func (l *Logs) line(batch *logspb.Batch, line *logspb.Line) {
	key := lineKey{batch.GetInstanceId(), line.GetSource()}
	if l.open != key {
		l.endLine()
		if l.options.Times {
			l.text = time.Unix(0, line.GetTime()).UTC().AppendFormat(l.text, "2006-01-02T15:04:05.000Z ")
		}
		l.text = append(l.text, l.prefix(origin(batch, line))...)
	}
	l.text = l.appendData(l.text, line)
	l.open = key
	if !line.GetPartial() {
		l.text = append(l.text, '\n')
		l.open = lineKey{}
	}
}

// appendData appends the text of a line. Without Raw, it cannot end the line or move
// the cursor, and so cannot look like the line of another instance.
func (l *Logs) appendData(text []byte, line *logspb.Line) []byte {
	if l.options.Raw {
		return append(text, line.GetData()...)
	}
	data := line.GetData()
	if !line.GetPartial() {
		data = bytes.TrimSuffix(data, []byte{'\r'}) // The line may have ended with \r\n.
	}
	return appendEscaped(text, data, false)
}

func (l *Logs) prefix(key prefixKey) string {
	text, ok := l.prefixes[key]
	if !ok {
		text = l.style.Named(key.from, l.label(key)) + " "
		if len(l.prefixes) < maxPrefixes {
			l.prefixes[key] = text
		}
	}
	return text
}

// label returns the text of a prefix: "web 7ZK3QF |". Older servers do not send the
// app.
func (l *Logs) label(key prefixKey) string {
	return strings.TrimSpace(Escape(l.apps[key.batch].GetApp()+" "+ShortID(key.from))) + " " + key.mark
}

// ShortID returns the end of an id, which is unique enough (the beginning is a
// timestamp). The flags -instance and -deployment accept it.
func ShortID(id string) string {
	const length = 6
	if len(id) <= length {
		return strings.ToUpper(id)
	}
	return strings.ToUpper(id[len(id)-length:])
}
