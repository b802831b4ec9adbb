package gossip

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// The library logs a line for each packet that it cannot read, and such packets can
// come from anywhere. So up to logBurst warnings and errors are logged at once, and
// then one per logEvery.
const (
	logBurst = 20
	logEvery = 3 * time.Second
)

// limitedLog limits the rate of warnings and errors. It adds the number of dropped lines
// to the next line that it writes.
type limitedLog struct {
	out io.Writer
	now func() time.Time

	mu      sync.Mutex
	bucket  *rate.Limiter
	dropped int
}

func newLimitedLog(out io.Writer, now func() time.Time) *limitedLog {
	return &limitedLog{out: out, now: now, bucket: rate.NewLimiter(rate.Every(logEvery), logBurst)}
}

// Write implements io.Writer. Each call has one line.
func (l *limitedLog) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(net.ErrClosed.Error())) {
		return len(line), nil // the node stops while the library pings another one
	}
	if !bytes.Contains(line, []byte("[ERR]")) && !bytes.Contains(line, []byte("[WARN]")) {
		return l.out.Write(line)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.bucket.AllowN(l.now(), 1) {
		l.dropped++
		return len(line), nil
	}
	if l.dropped > 0 {
		line = fmt.Appendf(bytes.TrimRight(line, "\n"), " (%d more lines dropped)\n", l.dropped)
		l.dropped = 0
	}
	_, err := l.out.Write(line)
	return len(line), err
}
