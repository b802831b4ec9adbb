package consensus

import (
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// repeatAfter is how long a warning or error of Raft about one peer is not
	// repeated. Raft logs several times a second that a peer is down.
	repeatAfter = time.Minute
	// maxRepeats is how often any other message is logged in that time. A node without
	// a quorum begins an election several times a second.
	maxRepeats = 3
)

// raftLogger drops repeated messages, and adds their number to the next such message that it logs.
// While the node stops, warnings and errors only say that connections and work are ending,
// so it logs them as debug messages.
type raftLogger struct {
	hclog.Logger
	now      func() time.Time
	stopping <-chan struct{}

	mu     sync.Mutex
	logged map[string]*repeats
}

type repeats struct {
	since           time.Time
	logged, dropped int
}

func newRaftLogger(logger hclog.Logger, now func() time.Time, stopping <-chan struct{}) *raftLogger {
	return &raftLogger{Logger: logger, now: now, stopping: stopping, logged: map[string]*repeats{}}
}

// Info implements hclog.Logger.
func (l *raftLogger) Info(msg string, args ...any) { l.log(hclog.Info, msg, args) }

// Warn implements hclog.Logger.
func (l *raftLogger) Warn(msg string, args ...any) { l.log(hclog.Warn, msg, args) }

// Error implements hclog.Logger.
func (l *raftLogger) Error(msg string, args ...any) { l.log(hclog.Error, msg, args) }

func (l *raftLogger) log(level hclog.Level, msg string, args []any) {
	select {
	case <-l.stopping:
		l.Logger.Debug(msg, args...)
		return
	default:
	}
	peer := peerOf(args)
	limit := maxRepeats
	if peer != "" && level >= hclog.Warn {
		limit = 1
	}
	dropped, ok := l.admit(msg+"\x00"+peer, limit)
	if !ok {
		return
	}
	if dropped > 0 {
		args = append(args[:len(args):len(args)], "dropped", dropped)
	}
	l.Logger.Log(level, msg, args...)
}

// peerOf returns the peer that a message is about, or "".
func peerOf(args []any) (peer string) {
	for i := 0; i+1 < len(args); i += 2 {
		if name := args[i]; name == "peer" || name == "server-id" || name == "target" {
			peer = fmt.Sprint(args[i+1])
		}
	}
	return peer
}

// admit reports whether to log a message, and how many like it were dropped before.
func (l *raftLogger) admit(key string, limit int) (dropped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	last := l.logged[key]
	if last != nil && now.Sub(last.since) < repeatAfter {
		if last.logged == limit {
			last.dropped++
			return 0, false
		}
		last.logged++
		return 0, true
	}
	l.logged[key] = &repeats{since: now, logged: 1}
	for k, r := range l.logged { // The map is small: it has an element for each message and peer.
		if now.Sub(r.since) > 2*repeatAfter {
			delete(l.logged, k)
		}
	}
	if last != nil {
		dropped = last.dropped
	}
	return dropped, true
}
