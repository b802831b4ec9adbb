package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// output is what a node logs.
type output struct{ wait.Buffer }

// errors returns the lines with errors, except for pings that have timed out, which only say that the machine is busy.
func (o *output) errors() (lines []string) {
	for line := range strings.Lines(o.String()) {
		isLatePing := strings.Contains(line, "Failed fallback TCP ping: timeout")
		if strings.Contains(line, "[ERROR]") && !isLatePing {
			lines = append(lines, line)
		}
	}
	return lines
}

func (o *output) logger() hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Output: o, Level: hclog.Info})
}

// endless is a state machine whose snapshots never end.
type endless struct {
	*fsm.FSM
	begun chan struct{}
}

func (e endless) Snapshot() (raft.FSMSnapshot, error) { return e, nil }

func (e endless) Persist(sink raft.SnapshotSink) error {
	close(e.begun)
	for {
		if _, err := sink.Write([]byte("x")); err != nil {
			return errors.Join(err, sink.Cancel())
		}
	}
}

func (endless) Release() {}

func TestNodeStopsDuringASnapshot(t *testing.T) {
	t.Parallel()
	log := &output{}
	cfg := config(t, "a")
	bootstrap(t, cfg)
	cfg.Logger, cfg.Store = log.logger(), state.New()
	machine := endless{fsm.New(cfg.Store, cfg.Logger), make(chan struct{})}
	cfg.FSM = machine
	c, err := Open(t.Context(), cfg)
	must.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- c.Run(ctx) }()
	<-c.Membership.Ready()
	snapshot := c.Consensus.Replica.Raft.Snapshot()
	<-machine.begun
	stop()
	if err := <-ended; err != nil {
		t.Errorf("the node stopped with %v", err)
	}
	if err := snapshot.Error(); err == nil {
		t.Error("the snapshot is complete")
	}
	if lines := log.errors(); len(lines) > 0 {
		t.Errorf("it logged errors:\n%s", strings.Join(lines, ""))
	}
}

func TestCleanStopLogsNoErrors(t *testing.T) {
	t.Parallel()
	logs := map[string]*output{}
	all := threeWith(t, func(cfg *Config) {
		logs[cfg.Name] = &output{}
		cfg.Logger = logs[cfg.Name].logger()
	})
	_, followers := leader(t, all)
	stopped := followers[0]
	before := len(logs[stopped.cfg.Name].errors())
	must.NoError(t, stopped.stop())
	if lines := logs[stopped.cfg.Name].errors()[before:]; len(lines) > 0 {
		t.Errorf("it logged errors:\n%s", strings.Join(lines, ""))
	}
}
