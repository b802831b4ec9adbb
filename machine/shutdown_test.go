package machine

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/test/must"
)

// connection is a Cluster with one server.
type connection struct{ conn grpc.ClientConnInterface }

func (c connection) Conn() grpc.ClientConnInterface { return c.conn }
func (connection) LearnServers([]string)            {}
func (connection) Current() string                  { return "" }
func (connection) Avoid(string)                     {}

// fakeSystem is a System that never reboots the machine of the test.
type fakeSystem struct {
	isShuttingDown bool
	reboot         func() error
}

func (s fakeSystem) IsShuttingDown(context.Context) bool { return s.isShuttingDown }
func (s fakeSystem) Reboot(context.Context) error        { return s.reboot() }

// drainer is a cluster that drains a machine in some time, and that loses its quorum after some time.
type drainer struct {
	machinepb.MachineServiceClient
	drained, noQuorum time.Time
	refusal           error
}

func (d *drainer) machine() *machinepb.Machine {
	drain := &machinepb.Drain{Id: "1", Phase: machinepb.Drain_PHASE_DRAINED}
	if time.Now().Before(d.drained) {
		drain.Phase = machinepb.Drain_PHASE_DRAINING
	}
	return &machinepb.Machine{Drain: drain}
}

func (d *drainer) Drain(ctx context.Context, _ *machinepb.DrainRequest, _ ...grpc.CallOption) (*machinepb.DrainResponse, error) {
	if !time.Now().Before(d.noQuorum) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &machinepb.DrainResponse{Machine: d.machine()}, d.refusal
}

func (d *drainer) Watch(ctx context.Context, _ *machinepb.WatchRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[machinepb.WatchResponse], error) {
	return drainStream{ctx: ctx, drainer: d}, nil
}

type drainStream struct {
	grpc.ClientStream
	ctx     context.Context
	drainer *drainer
}

func (s drainStream) Recv() (*machinepb.WatchResponse, error) {
	select {
	case <-time.After(time.Until(s.drainer.drained)):
		return &machinepb.WatchResponse{Machine: s.drainer.machine()}, nil
	case <-s.ctx.Done():
		return nil, s.ctx.Err()
	}
}

func TestAShutdownWaitsOnlyForADrainThatCanEnd(t *testing.T) {
	const never = time.Hour
	for _, test := range []struct {
		name              string
		isRunning, isOnly bool
		drained, noQuorum time.Duration
		refusal           error
		want              time.Duration
		fails             bool
	}{
		{name: "a drain", drained: 23 * time.Second, noQuorum: never, want: 23 * time.Second},
		{name: "drained before", noQuorum: never},
		{name: "a stop of the unit", isRunning: true, drained: never, noQuorum: never},
		{name: "the only machine", isOnly: true, drained: never, noQuorum: never},
		{name: "a slow drain", drained: never, noQuorum: never, want: 90 * time.Second, fails: true},
		{name: "the lock is taken", drained: never, noQuorum: never, refusal: errs.New(errs.Conflict, "b drains"), fails: true},
		{name: "no quorum", drained: never, want: 10 * time.Second, fails: true},
		{name: "the quorum gets lost", drained: never, noQuorum: 5 * time.Second, want: 20 * time.Second, fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			system := fakeSystem{isShuttingDown: !test.isRunning}
			s := New(Config{Dir: t.TempDir(), Cluster: connection{}, System: system, Logger: hclog.NewNullLogger()})
			s.api = &drainer{drained: start.Add(test.drained), noQuorum: start.Add(test.noQuorum), refusal: test.refusal}
			wish := meshWish()
			if test.isOnly {
				wish.Peers = nil
			}
			must.NoError(t, s.store.save(wish, nil))
			err := s.DrainForShutdown(t.Context())
			if took := time.Since(start); took != test.want || (err != nil) != test.fails {
				t.Errorf("%s: got %v after %s, want it to end after %s", test.name, err, took, test.want)
			}
		})
	}
}
