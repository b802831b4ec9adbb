package swarm

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/pace"
)

// Removal is what Remove has done.
type Removal struct {
	Nodes    []string // the IDs that the machine had in the swarm
	Replaced bool     // another machine with the same name is still in the swarm
}

// Lost reports whether a volume or database member was on the removed machine. The caller has found that its record has
// the machine's name, and passes the record's machine ID.
func (r Removal) Lost(machine string) bool { return !r.Replaced || slices.Contains(r.Nodes, machine) }

// Remove removes a lost machine from the swarm. The swarm can have several nodes with the machine's name, if it was
// replaced by a machine with the same name; only the nodes that are down are removed. This engine must be a manager.
func (m *Member) Remove(
	ctx context.Context, fence *deploymentpb.Fence, host string, output io.Writer,
) (Removal, error) {
	if err := m.awaitLeader(ctx, output); err != nil {
		return Removal{}, err
	}
	if err := awaitKnown(ctx, m.config.Engine, host, output); err != nil {
		return Removal{}, err
	}
	v, err := m.view(ctx, fence)
	if err != nil {
		return Removal{}, err
	}
	lost, err := lostNodes(v.engine, host)
	if err != nil {
		return Removal{}, err
	}
	isSuccessor := func(n Node) bool { return n.Host == host && !n.Down }
	removal := Removal{Replaced: slices.ContainsFunc(v.engine.Nodes, isSuccessor)}
	for _, node := range lost {
		removal.Nodes = append(removal.Nodes, node.ID)
		if node.Manager {
			// Docker refuses to remove a manager.
			fmt.Fprintf(output, "making %s a worker\n", host)
			if err := m.config.Engine.SetManager(ctx, node.ID, false); err != nil {
				return Removal{}, err
			}
		}
		if err := m.config.Engine.Remove(ctx, node.ID); err != nil {
			return Removal{}, err
		}
	}
	return removal, nil
}

// Expel is Remove for a machine that has just failed or left the swarm, and for callers that repeat their work. It waits
// until the swarm has noticed that the machine is down, and accepts that the swarm no longer has the machine.
func (m *Member) Expel(
	ctx context.Context, fence *deploymentpb.Fence, host string, output io.Writer,
) (Removal, error) {
	known, err := awaitDown(ctx, m.config.Engine, host, output)
	if err != nil || !known {
		return Removal{}, err
	}
	return m.Remove(ctx, fence, host, output)
}

// awaitDown waits until the swarm has a node of a machine that is down. It reports false if the swarm has no node of
// the machine at all.
func awaitDown(ctx context.Context, engine Engine, host string, output io.Writer) (known bool, err error) {
	err = await(ctx, engine, "the swarm has noticed that "+host+" is down", output, func(s *State) bool {
		_, err := lostNodes(s, host)
		// A swarm that is electing a leader reports a problem, and lists no nodes.
		known = s.Problem != "" || !errs.Is(err, errs.NotFound)
		return s.Problem == "" && !errs.Is(err, errs.Conflict)
	})
	return known, err
}

// awaitKnown waits until the leader of the swarm knows whether a machine is up or down. If the lost machine
// was the leader, the next leader takes half a minute to declare it down.
func awaitKnown(ctx context.Context, engine Engine, host string, output io.Writer) error {
	unknown := func(n Node) bool { return n.Host == host && n.Unknown }
	return await(ctx, engine, "the swarm knows whether "+host+" is down", output, func(s *State) bool {
		return !slices.ContainsFunc(s.Nodes, unknown)
	})
}

// await reads the engine's state until done accepts it, or until electionTime has passed, which is no error. The goal
// completes the message "waiting until".
func await(ctx context.Context, engine Engine, goal string, output io.Writer, done func(*State) bool) error {
	deadline := time.Now().Add(electionTime)
	for attempt := range pace.Attempts(ctx, time.Second) {
		state, err := engine.State(ctx)
		if err != nil || done(state) || time.Now().After(deadline) {
			return err
		}
		if attempt == 0 {
			fmt.Fprintf(output, "waiting until %s\n", goal)
		}
	}
	return errs.New(errs.Canceled, "wait until %s: %w", goal, context.Cause(ctx))
}

// lostNodes returns the nodes of a machine that are down.
func lostNodes(e *State, host string) ([]Node, error) {
	if !e.Manager {
		return nil, errs.New(errs.Unavailable,
			"the Docker engine of this machine does not manage the swarm any more: try again")
	}
	if !slices.ContainsFunc(e.Nodes, func(n Node) bool { return n.Host == host }) {
		return nil, errs.New(errs.NotFound, "the swarm has no machine %q: see \"docker node ls\" on a manager", host)
	}
	lost := slices.DeleteFunc(slices.Clone(e.Nodes), func(n Node) bool { return n.Host != host || !n.Down })
	if len(lost) == 0 {
		return nil, errs.New(errs.Conflict, "%s is not down: switch it off, and try again after half a minute", host)
	}
	return lost, nil
}
