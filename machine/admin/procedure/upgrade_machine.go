package procedure

import (
	"context"
	"fmt"
	"strings"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
)

// This file has the steps of one machine's upgrade.

// handoverLimit is how long a server that has just started may take to be fit for the leadership.
const handoverLimit = 30 * time.Second

// harmError says how a machine is worse off with its new programs. Other errors only interrupt an upgrade.
type harmError struct{ error }

// upgradeOne upgrades a machine, and returns when it has shown to work as before.
func (u *upgrader) upgradeOne(ctx context.Context, c *lifecycle.Cluster, step lifecycle.Upgrade) error {
	name := step.Machine.GetName()
	before, err := observe(ctx, u.session, step, u.target)
	if err != nil {
		return err
	}

	if !step.Unfinished {
		if err := u.drain(ctx, c, name); err != nil {
			return err
		}
		before.runsJobs = before.tryJob(ctx) == nil
		if err := u.install(ctx, name); err != nil {
			return err
		}
	}

	// A drained machine gets no visitors and no jobs, so hardly anybody meets the faults that these checks find.
	started, err := u.awaitHealthy(ctx, step)
	if errs.Is(err, errs.Deadline) {
		return harmError{err}
	}
	if err != nil {
		return err
	}
	if err := before.checkDrained(ctx); err != nil {
		return err
	}

	if err := u.resume(ctx, started, name); err != nil {
		return err
	}
	u.passLeadership(ctx)
	if err := before.checkInService(ctx, started); err != nil {
		return err
	}

	u.session.Progress(name, "runs "+u.target.GetRelease())
	return nil
}

func (u *upgrader) follower(name string) *Follower {
	return NewFollower(u.session.Cluster, func(line string) { u.session.Progress(name, line) })
}

// drain moves the clients of the machine's server away, and lets its runner finish its jobs.
func (u *upgrader) drain(ctx context.Context, c *lifecycle.Cluster, name string) error {
	u.session.Progress(name, "draining its server and its runner")
	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()

	request := &machinepb.DrainRequest{Name: name, Reason: machinepb.Drain_REASON_UPGRADE, Force: c.Interrupts()}
	return u.follower(name).Drain(ctx, request)
}

// install replaces the programs of a machine, and restarts its services.
func (u *upgrader) install(ctx context.Context, name string) error {
	h := u.hosts[name]
	u.session.Progress(name, "installing "+u.target.GetRelease())
	if err := h.KeepWayBack(ctx); err != nil {
		return err
	}
	if err := h.Install(ctx); err != nil {
		return err
	}

	u.session.Progress(name, "restarting "+strings.Join(h.Units(), ", "))
	err := h.Restart(ctx)
	switch {
	case err == nil:
		return nil
	case IsUnanswered(err), ctx.Err() != nil:
		return fmt.Errorf("%w\nThe machine goes back by itself if the new programs do not start", err)
	}
	return harmError{err}
}

// awaitHealthy returns the cluster once the machine runs the target, and then ends the machine's own watch over that.
func (u *upgrader) awaitHealthy(ctx context.Context, step lifecycle.Upgrade) (*lifecycle.Cluster, error) {
	name := step.Machine.GetName()
	u.session.Progress(name, "waiting until it is healthy")
	c, err := u.session.awaitCluster(ctx, healthLimit, func(now *lifecycle.Cluster) string { return step.Unhealthy(now, u.target) })
	if err != nil {
		return nil, err
	}
	return c, u.hosts[name].DisarmGuard(ctx)
}

// resume puts a machine back into service, unless an admin has drained it.
func (u *upgrader) resume(ctx context.Context, c *lifecycle.Cluster, name string) error {
	if c.Machine(name).GetMachine().GetDrain().GetReason() != machinepb.Drain_REASON_UPGRADE {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	return u.follower(name).Resume(ctx, name)
}

// passLeadership lets a server with the target lead, if one can. Some faults of a release show only in its leader.
func (u *upgrader) passLeadership(ctx context.Context) {
	_, err := u.session.awaitCluster(ctx, handoverLimit, func(c *lifecycle.Cluster) string {
		next := lifecycle.NextLeader(c, u.target)
		if next == "" {
			return ""
		}

		u.session.Progress(next, "taking over as the leader")
		_, err := clusterpb.NewClusterClient(u.session.Cluster).TransferLeader(ctx, &clusterpb.TransferLeaderRequest{Node: next})
		// A server that crashes as the leader may never answer. The checks that follow find that.
		if err != nil && !IsUnanswered(err) {
			return err.Error()
		}
		return ""
	})

	// The leadership moves at the latest when its machine is drained.
	if err != nil && ctx.Err() == nil {
		u.session.Progress("", "the leader stays: "+err.Error())
	}
}
