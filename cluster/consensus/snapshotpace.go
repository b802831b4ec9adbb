package consensus

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// maxPause bounds a single pause of a snapshot's writer.
const maxPause = 5 * time.Millisecond

// errStopping ends work on a snapshot when the node stops.
var errStopping = errors.New("this node is stopping")

// pacedSnapshot pauses while it is written, so that it uses at most half of a processor:
// no client waits for a snapshot, but clients wait for the rest of the node.
type pacedSnapshot struct {
	raft.FSMSnapshot
	stopping <-chan struct{}
}

// Persist implements raft.FSMSnapshot.
func (s pacedSnapshot) Persist(sink raft.SnapshotSink) error {
	return s.FSMSnapshot.Persist(&pacedSink{sink, newPacer(s.stopping)})
}

// pacer pauses for as long as its caller has worked since the last pause.
type pacer struct {
	resumed  time.Time // the end of the last pause
	pause    func(time.Duration)
	stopping <-chan struct{}
}

func newPacer(stopping <-chan struct{}) *pacer {
	return &pacer{resumed: time.Now(), pause: pause, stopping: stopping}
}

// rest pauses. It returns errStopping when the node stops.
func (p *pacer) rest() error {
	select {
	case <-p.stopping:
		return errStopping
	default:
	}
	p.pause(min(time.Since(p.resumed), maxPause))
	p.resumed = time.Now()
	return nil
}

type pacedSink struct {
	raft.SnapshotSink
	*pacer
}

// Write implements io.Writer.
func (s *pacedSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	if err != nil {
		return n, err
	}
	return n, s.rest()
}

type pacedReader struct {
	io.Reader
	*pacer
}

// Read implements io.Reader.
func (r *pacedReader) Read(p []byte) (int, error) {
	if err := r.rest(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

func pause(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	<-timer.C
}
