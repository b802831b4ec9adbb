package drain

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	dialTimeout = 10 * time.Second
	// refusalWait is how long a new connection must stay open before it gets lines. With TLS 1.3 a target refuses a
	// certificate only after the handshake, and proxies accept before they know whether their target does.
	refusalWait = 250 * time.Millisecond
	// structuredID has the enterprise number that RFC 5612 reserves for examples.
	structuredID = "waypoint@32473"
	priority     = 14 // facility user, severity informational

	// defaultSyslogSize is a little less than the 8096 bytes that rsyslog takes by default. It would cut a longer
	// message, and read the rest as new messages.
	defaultSyslogSize = 8000
	// minSyslogSize is what every receiver must take (RFC 5425).
	minSyslogSize = 2048
	// escapedSize is the size of a control character once rsyslog has escaped it, as in "#011". Its limit applies
	// to the escaped message.
	escapedSize = 4
)

// syslogSender writes messages of RFC 5424 with their lengths before them (RFC 5425, RFC 6587).
type syslogSender struct {
	target *Target
	node   string

	conn   net.Conn
	closed chan struct{} // when the connection has ended
	cause  error         // why the connection has ended; valid once closed is closed
}

// send has no timeout, so that a target that takes nothing for a while still gets each line only once. The kernel
// ends a connection to a machine that is gone.
func (s *syslogSender) send(ctx context.Context, lines []record) (int, error) {
	select {
	case <-s.closed:
		s.close()
	default:
	}
	if s.conn == nil {
		if err := s.connect(ctx); err != nil {
			return 0, err
		}
	}
	var messages []byte
	for _, r := range lines {
		messages = s.appendFrames(messages, r)
	}
	conn := s.conn
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	_, err := conn.Write(messages)
	if err != nil {
		s.close()
	}
	return 0, err
}

func (s *syslogSender) connect(ctx context.Context) error {
	u := s.target.url
	dialer := &net.Dialer{Timeout: dialTimeout}
	dial, port := dialer.DialContext, "514"
	if u.Scheme == "tls" {
		secure := &tls.Dialer{NetDialer: dialer, Config: s.target.tls}
		dial, port = secure.DialContext, "6514"
	}
	conn, err := dial(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return err
	}
	s.conn = conn
	s.closed = make(chan struct{})
	// Reading notices when the target closes the connection. The first write after that would still succeed.
	go func() {
		defer close(s.closed)
		_, s.cause = io.Copy(io.Discard, conn)
	}()
	select {
	case <-s.closed:
		s.close()
		return fmt.Errorf("the target has closed the connection: %w", cmp.Or(s.cause, io.EOF))
	case <-time.After(refusalWait):
		return nil
	}
}

func (s *syslogSender) close() {
	if s.conn != nil {
		_ = s.conn.Close() // nothing more can be done for what was written
		<-s.closed
		s.conn, s.closed = nil, nil
	}
}

// appendFrames appends a line as one message or, if it does not fit into one, as several. All but the last of these
// are marked as partial.
func (s *syslogSender) appendFrames(b []byte, r record) []byte {
	for text := r.text; ; {
		header := s.header(r, r.line.GetPartial())
		if fittingLength(text, s.target.syslogSize-len(header)) == len(text) {
			return appendFrame(b, header, text)
		}
		header = s.header(r, true)
		n := fittingLength(text, s.target.syslogSize-len(header))
		b = appendFrame(b, header, text[:n])
		text = text[n:]
	}
}

func appendFrame(b, header []byte, text string) []byte {
	b = strconv.AppendInt(b, int64(len(header)+len(text)), 10)
	b = append(append(b, ' '), header...)
	return append(b, text...)
}

// fittingLength returns the length in bytes of the characters at the beginning of a text that fit into room. The
// first character always does.
func fittingLength(text string, room int) int {
	for i, c := range text {
		if c < ' ' {
			room -= escapedSize
		} else {
			room -= utf8.RuneLen(c)
		}
		if room < 0 && i > 0 {
			return i
		}
	}
	return len(text)
}

// header returns what comes before the text of a message, with the project as the host, the instance as the process,
// and the source as the ID.
func (s *syslogSender) header(r record, partial bool) []byte {
	ref := r.sequence.GetApp()
	process := r.sequence.GetId()
	if isRequests(r.sequence) {
		process = r.line.GetRequest().GetInstanceId()
	}
	b := fmt.Appendf(nil, "<%d>1 ", priority)
	b = time.Unix(0, r.line.GetTime()).UTC().AppendFormat(b, "2006-01-02T15:04:05.000000Z")
	b = fmt.Appendf(b, " %s %s %s %s [%s",
		headerField(ref.GetProject(), 255), headerField(ref.GetApp(), 48), headerField(process, 128),
		r.source(), structuredID)
	list := labels(r.sequence, s.node)
	if partial {
		list = append(list, label{"partial", "true"})
	}
	for _, l := range list {
		b = append(append(append(b, ' '), l.name...), `="`...)
		for _, c := range []byte(l.value) {
			if c == '"' || c == '\\' || c == ']' {
				b = append(b, '\\')
			}
			b = append(b, c)
		}
		b = append(b, '"')
	}
	return append(b, "] "...)
}

// headerField returns a text as at most so many visible ASCII characters.
func headerField(text string, limit int) string {
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '_'
		}
		return r
	}, text)
	return cmp.Or(text[:min(len(text), limit)], "-")
}
