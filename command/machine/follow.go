package machine

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/machinepb"
	"waypoint/client/prepare"
	"waypoint/command/cli"
	"waypoint/errs"
)

const (
	drainPoll = 500 * time.Millisecond
	// drainCallLimit is short, so that a call to a machine that has just lost its power does not hold up the next call.
	drainCallLimit = 10 * time.Second
)

// drainFollower starts and ends drains, and waits for the leader to carry them through. It keeps asking while servers
// restart. Only its context limits how long it waits.
type drainFollower struct {
	api machinepb.MachineServiceClient
	// progress gets one line whenever the drain waits for something else. The line does not name the machine.
	progress func(line string)
}

func newDrainFollower(cc grpc.ClientConnInterface, progress func(line string)) *drainFollower {
	return &drainFollower{api: machinepb.NewMachineServiceClient(cc), progress: progress}
}

// drain starts a drain, or continues the one that the machine has, and returns when the machine is drained. A machine
// that is drained for a reboot may already be back by then.
func (f *drainFollower) drain(ctx context.Context, req *machinepb.DrainRequest) error {
	name := req.GetName()
	reply, err := f.api.Drain(ctx, req)
	if err != nil {
		return explainOldServers("drain machine "+name, err)
	}
	started := reply.GetMachine().GetDrain()
	return f.await(ctx, name, "is not drained yet", func(m *machinepb.Machine) (bool, error) {
		now := m.GetDrain()
		ended := now == nil || now.GetPhase() == machinepb.Drain_PHASE_RESUMING
		rebooted := m.GetFacts().GetBootId() != started.GetBootId()
		if ended && !rebooted {
			return false, errs.New(errs.Conflict, "machine %s was resumed before it was drained", name)
		}
		return ended || now.GetPhase() == machinepb.Drain_PHASE_DRAINED, nil
	})
}

// resume gives a machine its work back, and returns when its drain is gone. It does nothing if there is no drain.
func (f *drainFollower) resume(ctx context.Context, name string) error {
	m, err := f.machine(ctx, name)
	if err == nil && m.GetDrain() == nil {
		return nil
	}
	_, err = f.api.Resume(ctx, &machinepb.ResumeRequest{Name: name})
	if err != nil {
		return explainOldServers("resume machine "+name, err)
	}
	return f.awaitResumed(ctx, name)
}

// awaitResumed returns when the machine has no drain any more.
func (f *drainFollower) awaitResumed(ctx context.Context, name string) error {
	return f.await(ctx, name, "is not back yet", func(m *machinepb.Machine) (bool, error) {
		return m.GetDrain() == nil, nil
	})
}

// await reads the machine until done returns true or an error. If the context's deadline comes first, the error has
// the text unfinished, followed by what the drain still waits for.
func (f *drainFollower) await(
	ctx context.Context, name, unfinished string, done func(*machinepb.Machine) (bool, error),
) error {
	ticker := time.NewTicker(drainPoll)
	defer ticker.Stop()
	last := "no server has answered"
	for {
		m, err := f.machine(ctx, name)
		switch {
		case err == nil:
			finished, err := done(m)
			if finished || err != nil {
				return err
			}
			line := prepare.DescribeDrainProgress(m.GetDrain())
			if line != "" && line != last {
				last = line
				f.progress(line)
			}
		case ctx.Err() != nil, cli.StreamBroken(err), errs.Is(err, errs.Deadline):
			// The server may be restarting. If the context has ended, the select below says so.
		default:
			return err
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return errs.New(errs.Deadline, "machine %s %s: %s", name, unfinished, last)
			}
			return ctx.Err()
		}
	}
}

// machine reads one machine.
func (f *drainFollower) machine(ctx context.Context, name string) (*machinepb.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, drainCallLimit)
	defer cancel()
	reply, err := f.api.List(ctx, &machinepb.ListRequest{})
	if err != nil {
		return nil, explainOldServers("list the machines", err)
	}
	status := prepare.StatusOfMachine(reply.GetMachines(), name)
	if status == nil {
		return nil, errs.New(errs.NotFound, `the cluster has no machine %s: see "waypoint machine list"`, name)
	}
	return status.GetMachine(), nil
}
