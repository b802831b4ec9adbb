package uplink

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/entrypointpb"
	"waypoint/api/logspb"
	"waypoint/client/attach"
	"waypoint/internal/task"
	"waypoint/protocol"
)

const (
	welcomeTimeout = 5 * time.Second

	batchLines = 256
	batchBytes = 20 << 10 // counts only data; with the lines' other fields, a batch stays below window.MaxBlock
	batchDelay = 50 * time.Millisecond
)

type (
	attachClient = attach.Client[entrypointpb.Up, entrypointpb.Down]
	attachStream = attach.Stream[entrypointpb.Up, entrypointpb.Down]
)

func (u *Uplink) newAttachClient(logger hclog.Logger) *attachClient {
	return &attachClient{
		Cluster:        u.client,
		Open:           u.api.Attach,
		WelcomeTimeout: welcomeTimeout,
		Stable:         5 * time.Second,
		Overlap:        true,
		OnGoodbye:      sync.OnceFunc(func() { close(u.goodbyeTaken) }),
		Ping:           &entrypointpb.Up{Kind: &entrypointpb.Up_Ping{Ping: true}},
		PingInterval:   protocol.EntrypointProbe,
		MoveIfSilent:   true,
		NewHandler: func(s *attachStream) attach.Handler[entrypointpb.Up, entrypointpb.Down] {
			return &attachment{uplink: u, stream: s}
		},
		OnError: func(err error) { logger.Warn("not connected to the cluster, retrying", "cause", err.Error()) },
		OnAttach: func(s *attachStream, recovered bool) {
			if recovered {
				logger.Info("connected to the cluster", "server", s.Node)
			}
		},
	}
}

// attachment is the attach.Handler of one stream.
type attachment struct {
	uplink    *Uplink
	stream    *attachStream
	reported  *entrypointpb.ChildState // the last one that was sent
	logsAfter uint64                   // the node has the lines up to this sequence number
}

// Hello describes the instance.
func (a *attachment) Hello() *entrypointpb.Up {
	hello := a.uplink.hello(a.stream.Generation)
	a.reported = hello.GetChild()
	return &entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: hello}}
}

// Welcome notes what the node has and does.
func (a *attachment) Welcome(down *entrypointpb.Down) (servers []string, ok bool) {
	welcome := down.GetWelcome()
	if welcome == nil {
		return nil, false
	}
	a.logsAfter = welcome.GetSendLogsAfter()
	a.uplink.mu.Lock()
	defer a.uplink.mu.Unlock()
	a.uplink.state.attached = true
	a.uplink.state.drainsRequests = welcome.GetDrains()
	a.uplink.state.welcomed = a.stream.Generation
	return welcome.GetServerAddrs(), true
}

// Receive handles a message of the node.
func (a *attachment) Receive(down *entrypointpb.Down) {
	switch kind := down.GetKind().(type) {
	case *entrypointpb.Down_Config:
		a.uplink.handleConfig(kind.Config, a.stream.Generation)
	case *entrypointpb.Down_Names:
		a.uplink.handleNames(kind.Names, a.stream.Generation)
	case *entrypointpb.Down_Sleep:
		a.uplink.handleSleep(kind.Sleep, a.stream.Generation)
	case *entrypointpb.Down_Restart:
		a.uplink.handleRestartGrant(kind.Restart)
	case *entrypointpb.Down_Exec:
		a.uplink.sessions.Open(a.stream.Sticky, kind.Exec.GetSessionId())
	case *entrypointpb.Down_Drained:
		replace(a.uplink.RequestsDrained, struct{}{})
	case *entrypointpb.Down_Connect:
		a.uplink.tunnels.Open(a.uplink.running, kind.Connect, a.stream.Node)
	case *entrypointpb.Down_Move:
		a.stream.Move(kind.Move.GetServerAddrs())
	}
}

// Send sends the state of the child and the log.
func (a *attachment) Send(ctx context.Context) error { return task.Run(ctx, a.sendChild, a.sendLogs) }

// sendChild sends the state of the child and its usage whenever they change.
func (a *attachment) sendChild(ctx context.Context) error {
	var sent *entrypointpb.Usage
	for {
		child, usage, changed := a.uplink.childState()
		if child != a.reported {
			if err := a.stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Child{Child: child}}); err != nil {
				return err
			}
			a.reported = child
		}
		if usage != sent {
			if err := a.stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Usage{Usage: usage}}); err != nil {
				return err
			}
			sent = usage
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// sendLogs sends the log lines that the node lacks: the first at once, others in batches. It waits a moment for a batch
// to fill, but not while the application writes faster than batches are sent, because the ring would overflow. At the
// end of the log it sends the goodbye.
func (a *attachment) sendLogs(ctx context.Context) error {
	lines := a.uplink.Log.ring.Reader(a.logsAfter)
	delay := time.NewTimer(0)
	defer delay.Stop()
	for {
		batch, gap, err := lines.Next(ctx, batchLines, batchBytes)
		if errors.Is(err, io.EOF) {
			return a.sendGoodbye(ctx)
		}
		if err != nil {
			return nil // ctx has ended
		}
		up := &entrypointpb.LogBatch{Lines: batch, DroppedLines: gap.GetLines(), DroppedBytes: gap.GetBytes()}
		if err := a.stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Logs{Logs: up}}); err != nil {
			return err
		}
		if full(batch) {
			continue
		}
		delay.Reset(batchDelay)
		lines.Gather(ctx, delay.C, batchLines, batchBytes)
	}
}

// full reports whether there may be more lines than fitted into a batch.
func full(batch []*logspb.Line) bool {
	bytes := 0
	for _, l := range batch {
		bytes += len(l.GetData())
	}
	return len(batch) == batchLines || bytes >= batchBytes/2
}

// sendGoodbye says how the process ends.
func (a *attachment) sendGoodbye(ctx context.Context) error {
	var bye *entrypointpb.Goodbye
	select {
	case bye = <-a.uplink.goodbye:
		a.uplink.goodbye <- bye // for another node, if this one fails now
	case <-ctx.Done():
		return nil
	}
	// sendChild may not have sent the last state of the child yet.
	child, _, _ := a.uplink.childState()
	if err := a.stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Child{Child: child}}); err != nil {
		return err
	}
	return a.stream.Goodbye(&entrypointpb.Up{Kind: &entrypointpb.Up_Goodbye{Goodbye: bye}})
}
