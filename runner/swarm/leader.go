package swarm

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"waypoint/errs"
)

const (
	// leastManagers is the size of the smallest swarm that keeps its quorum while it lacks a manager.
	leastManagers = 3
	// turnsPerManager lets about 2 in 100 jobs fail for bad luck.
	turnsPerManager = 3
	// foundingTime is how long after the swarm itself the node of its first manager is made.
	foundingTime = 3 * time.Second
)

// Lead makes a machine the leader of the swarm, whose own engine this must be. A leader passes its role to a manager
// of its own choice, so that can take several turns of about five seconds.
//
// Each step leaves at most one manager demoted. If the job is lost in between, the next look of any manager promotes
// that one again.
func (m *Member) Lead(ctx context.Context, host string, output io.Writer) error {
	for turn := 0; ; turn++ {
		v, err := m.view(ctx, nil)
		if err != nil {
			return err
		}
		leader := v.leader()
		switch {
		case strings.EqualFold(leader.Host, host):
			return nil
		case turn >= turnsPerManager*(len(v.engine.Managers)-1):
			return errs.New(errs.Unavailable, "the swarm has had %d other leaders, and %s is still none", turn, host)
		}

		needsRole, err := m.config.Engine.NeedsRole(ctx, leader.ID)
		if err != nil {
			return err
		}
		if needsRole {
			return errs.New(errs.Conflict, "%s stays the leader, because an app there may run only on managers", leader.Host)
		}
		if err := m.replaceLeader(ctx, v, output); err != nil {
			return err
		}
	}
}

// StepDown makes another machine the leader of the swarm, if this one leads it.
func (m *Member) StepDown(ctx context.Context, host string, output io.Writer) error {
	v, err := m.view(ctx, nil)
	if err != nil || !strings.EqualFold(v.leader().Host, host) || len(v.engine.Managers) < leastManagers {
		return err
	}
	return m.replaceLeader(ctx, v, output)
}

// Demote makes a machine a worker if the others isolate it. A manager that is cut off calls for one election after the
// other, and would depose the leader with its first answer. It is promoted again when the isolation has ended.
func (m *Member) Demote(ctx context.Context, host string, output io.Writer) error {
	v, err := m.view(ctx, nil)
	if err != nil {
		return err
	}

	at := slices.IndexFunc(v.engine.Nodes, func(n Node) bool { return n.Manager && strings.EqualFold(n.Host, host) })
	if at < 0 || !v.isIsolated(v.engine.Nodes[at]) {
		return nil
	}
	if err := v.checkDemotion(v.engine.Nodes[at]); err != nil {
		return err
	}

	fmt.Fprintf(output, "making %s a worker while it is isolated\n", host)
	return m.config.Engine.SetManager(ctx, v.engine.Nodes[at].ID, false)
}

// replaceLeader demotes the leader, and promotes it again.
func (m *Member) replaceLeader(ctx context.Context, v view, output io.Writer) error {
	leader := v.leader()
	if err := v.checkDemotion(leader); err != nil {
		return err
	}

	// The next look of any manager ends this, after the job.
	if err := m.config.Engine.SetPatient(ctx, true); err != nil {
		return err
	}

	fmt.Fprintf(output, "making %s pass the leadership of the swarm on\n", leader.Host)
	if err := m.config.Engine.SetManager(ctx, leader.ID, false); err != nil {
		return err
	}

	// The node learns that it is a worker only from the new leader. Until then, a promotion would go unnoticed.
	isInContact := func(n Node) bool { return n.ID == leader.ID && !n.Unknown && !n.Down }
	hasHeard := func(e *State) bool { return slices.ContainsFunc(e.Nodes, isInContact) }
	if err := await(ctx, m.config.Engine, leader.Host+" has found the new leader", output, hasHeard); err != nil {
		return err
	}

	fmt.Fprintf(output, "making %s a manager again\n", leader.Host)
	return m.config.Engine.SetManager(ctx, leader.ID, true)
}

// leader returns the zero value if the engine knows none.
func (v view) leader() Node {
	if at := slices.IndexFunc(v.engine.Nodes, func(n Node) bool { return n.Leader }); at >= 0 {
		return v.engine.Nodes[at]
	}
	return Node{}
}

// checkDemotion returns an error unless the swarm can do without a manager for a while, and will get it back.
func (v view) checkDemotion(n Node) error {
	others := slices.DeleteFunc(slices.Clone(v.engine.Nodes), func(other Node) bool { return !other.Manager || other.ID == n.ID })
	ready := slices.DeleteFunc(slices.Clone(others), func(other Node) bool { return !other.Ready })
	switch {
	case n.ID == "":
		return errs.New(errs.Unavailable, "the swarm has no leader")
	case len(others) < leastManagers-1 || len(ready) <= len(others)/2:
		return errs.New(errs.Unavailable, "%s stays a manager, because too few of the others answer", n.Host)
	case !v.canRejoin(n):
		return errs.New(errs.Conflict, `%s stays a manager, because it could not become one again: the machine through `+
			`which it has joined the swarm is gone. Run "waypoint machine reboot %[1]s"`, n.Host)
	}
	return nil
}

// canRejoin reports whether a node can be promoted. Until its Docker restarts, it asks only the manager through which
// it has joined. That is the swarm's first one, for as long as that lasts.
func (v view) canRejoin(n Node) bool {
	isFounder := func(other Node) bool { return other.Manager && other.JoinedAt.Sub(v.engine.CreatedAt) < foundingTime }
	hasRebooted := v.bootedAt[strings.ToLower(n.Host)].AsTime().After(n.JoinedAt)
	return hasRebooted || slices.ContainsFunc(v.engine.Nodes, isFounder)
}
