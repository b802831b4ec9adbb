package logs

import (
	"context"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/logspb"
	"waypoint/internal/logs"
)

const (
	// mergeBytes bounds the lines that wait to be merged, for one caller.
	mergeBytes = 4 << 20
	// waitingEvents bounds the queue of unprocessed events, mostly batches of up to
	// 64 KiB, which the node holds while the caller does not read.
	waitingEvents = 4
	// messageBytes bounds the lines of one message.
	messageBytes = 512 << 10
	// historyHold is how long a read without follow waits for a node that is
	// slower than the others.
	historyHold = 2 * time.Second
)

// event is a message of the readers and the follower to the output.
type event struct {
	open   string     // id of an instance or of a sequence of requests whose lines will come
	app    *apppb.Ref // the app that open belongs to
	node   string     // if open is a sequence of requests, the name of the node that has answered them
	done   string     // id of an instance or sequence from which no more lines come for now
	batch  *logspb.Batch
	notice string
	end    bool // nothing will come any more
}

// emit sends an event to the output. It blocks while the queue is full.
func emit(ctx context.Context, events chan<- event, e event) error {
	select {
	case events <- e:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// output merges the lines of all readers and sends them to the caller.
type output struct {
	heartbeat time.Duration
	stream    logspb.Logs_StreamServer
	events    <-chan event
	merger    *logs.Merger
	apps      map[string]*apppb.Ref // by instance id, until the instance's first batch is sent
	nodes     map[string]string     // names of nodes, by the id of their sequence of requests
	notices   []string
	end       bool
}

func newOutput(cfg Config, follow bool, stream logspb.Logs_StreamServer, events <-chan event) *output {
	hold := cfg.Hold
	if !follow {
		hold = max(hold, historyHold)
	}
	return &output{
		heartbeat: cfg.Heartbeat,
		stream:    stream,
		events:    events,
		merger:    logs.NewMerger(hold, mergeBytes),
		apps:      map[string]*apppb.Ref{},
		nodes:     map[string]string{},
	}
}

func (o *output) notice(text string) { o.notices = append(o.notices, text) }

// run sends until nothing can come any more.
func (o *output) run(ctx context.Context) error {
	held := time.NewTimer(0)
	defer held.Stop()
	quiet := time.NewTimer(o.heartbeat)
	defer quiet.Stop()
	for {
		beat := false
		select {
		case e := <-o.events:
			o.take(e)
			o.takeMore()
		case <-held.C:
		case <-quiet.C:
			beat = true
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		sent, err := o.send(beat)
		if err != nil || o.end {
			return err
		}
		if sent {
			quiet.Reset(o.heartbeat)
		}
		if at, ok := o.merger.Next(); ok {
			held.Reset(time.Until(at))
		}
	}
}

func (o *output) take(e event) {
	switch {
	case e.open != "":
		o.merger.Open(e.open)
		o.apps[e.open] = e.app
		if e.node != "" {
			o.nodes[e.open] = e.node
		}
	case e.done != "":
		o.merger.Done(e.done)
	case e.batch != nil:
		o.merger.Add(e.batch, time.Now())
	case e.notice != "":
		o.notice(e.notice)
	case e.end:
		o.end = true
		o.merger.Finish()
	}
}

// takeMore takes all waiting events without blocking, so that one message
// carries them.
func (o *output) takeMore() {
	for range cap(o.events) {
		select {
		case e := <-o.events:
			o.take(e)
		default:
			return
		}
	}
}

// send sends the lines that are ready. With beat set it sends a message even
// without lines.
func (o *output) send(beat bool) (sent bool, err error) {
	for {
		response := &logspb.StreamResponse{Batches: o.merger.Take(time.Now(), messageBytes)}
		o.addNames(response.GetBatches())
		switch {
		case len(o.notices) > 0:
			response.Notice, o.notices = o.notices[0], o.notices[1:]
		case len(response.GetBatches()) > 0:
		case beat && !sent:
			response.Heartbeat = true
		default:
			return sent, nil
		}
		if err := o.stream.Send(response); err != nil {
			return sent, err
		}
		sent = true
		if response.GetHeartbeat() {
			return sent, nil
		}
	}
}

// addNames adds the app to the first batch of each instance, and the node to each batch of
// requests.
func (o *output) addNames(batches []*logspb.Batch) {
	for _, b := range batches {
		b.Node = o.nodes[b.GetInstanceId()]
		if app, ok := o.apps[b.GetInstanceId()]; ok {
			b.App = app
			delete(o.apps, b.GetInstanceId())
		}
	}
}
