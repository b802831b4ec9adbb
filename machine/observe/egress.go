package observe

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"syscall"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

const (
	// egressPause is the time between two tries while they succeed.
	egressPause = 10 * time.Second
	// egressTries is how many tries in a row must fail. Together they outlast the repair of a flushed firewall.
	egressTries = 3
	// egressTimeout lets TCP repeat a lost packet.
	egressTimeout = 2 * time.Second
)

// watchEgress finds out until ctx ends whether the connections of containers leave the machine.
func (o *Observer) watchEgress(ctx context.Context) error {
	if o.cfg.DialAsContainer == nil {
		return nil
	}

	failures := 0
	for pause := egressPause; task.Sleep(ctx, pace.UntilBeat(pause)) == nil; {
		found := o.tryEgress(ctx)
		failures++
		pause = lookInterval
		if found != linkpb.Observation_EGRESS_FAILS {
			failures, pause = 0, egressPause
		}

		if failures == 0 || failures >= egressTries {
			o.mu.Lock()
			o.egress = found
			o.mu.Unlock()
		}
	}
	return ctx.Err()
}

// tryEgress connects to one server after the other, until one machine answers. Nothing outside of the cluster is sure to.
func (o *Observer) tryEgress(ctx context.Context) (found linkpb.Observation_Egress) {
	o.mu.Lock()
	servers := o.servers
	o.mu.Unlock()

	for _, addr := range servers {
		err := o.dialAsContainer(ctx, addr)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return linkpb.Observation_EGRESS_UNSPECIFIED
		case err == nil, errors.Is(err, syscall.ECONNREFUSED):
			return linkpb.Observation_EGRESS_WORKS
		}
		found = linkpb.Observation_EGRESS_FAILS
	}
	return found
}

func (o *Observer) dialAsContainer(ctx context.Context, addr netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, egressTimeout)
	defer cancel()
	return o.cfg.DialAsContainer(ctx, addr)
}
