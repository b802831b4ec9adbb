package output

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"waypoint/api/logspb"
)

// appendJSON appends one object for each notice, gap and line. The names of the fields are those of the messages,
// except that a line's data is "text" and its time is a timestamp. The object for a request names a node instead of
// an instance.
func (l *Logs) appendJSON(resp *logspb.StreamResponse) (err error) {
	e := &encoder{}
	if resp.GetNotice() != "" {
		l.text = append(l.text, `{"notice":`...)
		l.text = appendString(l.text, resp.GetNotice())
		l.text = append(l.text, "}\n"...)
	}
	for _, batch := range resp.GetBatches() {
		head := appendString([]byte(`{"instanceId":`), batch.GetInstanceId())
		if batch.GetNode() != "" { // The batch has requests, and its ID names no instance.
			head = appendString([]byte(`{"node":`), batch.GetNode())
		}
		if app := l.apps[batch.GetInstanceId()]; app != nil {
			if head, err = e.message(append(head, `,"app":`...), app.ProtoReflect()); err != nil {
				return err
			}
		}
		ofBatch := func(key lineKey) bool { return key.instance == batch.GetInstanceId() }
		if gap := batch.GetGap(); gap != nil {
			l.appendParts(ofBatch)
			l.text = append(append(l.text, head...), `,"gap":`...)
			if l.text, err = e.message(l.text, gap.ProtoReflect()); err != nil {
				return err
			}
			l.text = append(l.text, "}\n"...)
		}
		for _, part := range batch.GetLines() {
			line := l.join(lineKey{batch.GetInstanceId(), part.GetSource()}, head, part)
			if line == nil {
				continue
			}
			l.text = appendLineJSON(append(l.text, head...), line)
			if r := line.GetRequest(); r != nil {
				if l.text, err = e.message(append(l.text, `,"request":`...), r.ProtoReflect()); err != nil {
					return err
				}
			}
			l.text = append(l.text, "}\n"...)
		}
		if batch.GetEnded() || l.held > maxHeld {
			l.appendParts(ofBatch)
		}
	}
	return nil
}

// maxHeld is how many bytes of lines may wait for their ends: an app may never end a line.
const maxHeld = 256 << 20

// jsonLine is a line whose end is still to come.
type jsonLine struct {
	head []byte // the first fields of the line's JSON object
	line *logspb.Line
}

// join adds a part to its line. If the part ends the line, join returns the whole line, with the sequence number and
// time of its first part. Otherwise it returns nil.
func (l *Logs) join(key lineKey, head []byte, part *logspb.Line) *logspb.Line {
	open := l.parts[key]
	if open == nil {
		if !part.GetPartial() {
			return part
		}
		line := &logspb.Line{Seq: part.GetSeq(), Time: part.GetTime(), Source: part.GetSource()}
		open = &jsonLine{head: head, line: line}
		l.parts[key] = open
	}
	l.held += len(part.GetData())
	open.line.Data = append(open.line.Data, part.GetData()...)
	open.line.Partial = part.GetPartial()
	if part.GetPartial() {
		return nil
	}
	return l.take(key).line
}

func (l *Logs) take(key lineKey) *jsonLine {
	open := l.parts[key]
	delete(l.parts, key)
	l.held -= len(open.line.GetData())
	return open
}

// appendParts appends the selected lines as partial lines, without waiting for their ends.
func (l *Logs) appendParts(selected func(lineKey) bool) {
	byTime := func(a, b lineKey) int { return cmp.Compare(l.parts[a].line.GetTime(), l.parts[b].line.GetTime()) }
	for _, key := range slices.SortedFunc(maps.Keys(l.parts), byTime) {
		if selected(key) {
			open := l.take(key)
			l.text = append(l.text, open.head...)
			l.text = appendLineJSON(l.text, open.line)
			l.text = append(l.text, "}\n"...)
		}
	}
}

// appendLineJSON appends the fields of a line to a JSON object that has begun, and leaves the object open.
func appendLineJSON(b []byte, line *logspb.Line) []byte {
	b = strconv.AppendUint(append(b, `,"seq":`...), line.GetSeq(), 10)
	b = time.Unix(0, line.GetTime()).UTC().AppendFormat(append(b, `,"time":"`...), time.RFC3339Nano)
	b = appendString(append(b, `","source":`...), line.GetSource().String())
	b = strconv.AppendBool(append(b, `,"partial":`...), line.GetPartial())
	return appendString(append(b, `,"text":`...), string(line.GetData()))
}
