package swarm

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"waypoint/api/runnerpb"
	"waypoint/errs"
)

// action is something that a job does about the swarm.
type action int

const (
	nothing    action = iota
	initialize        // make a swarm
	join              // the cluster's, as a worker
	record            // the swarm that this engine manages, as the cluster's
	promote           // a worker
	demote            // a manager that is down
)

// step is the next thing to do.
type step struct {
	action action
	node   Node // to promote or demote
}

// view is all that the next step depends on.
type view struct {
	engine  *State
	swarm   *runnerpb.Swarm // the cluster's; nil if it has none
	alive   []string        // machines that manage it and are connected to the cluster
	servers int             // of the cluster
	down    map[string]bool // IDs of nodes that have been down for longer than a reboot takes
}

// next returns the next step for this engine, or an error that says what its user must do.
func (v view) next() (step, error) {
	e := v.engine
	switch {
	case e.Problem != "":
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine has a problem with its swarm: %s. If too many managers are "+
			"lost for good, run \"docker swarm init --force-new-cluster\" on one that is left. If this machine was removed from the swarm, "+
			"run \"docker swarm leave --force\" here", e.Problem)
	case e.Starting:
		return step{}, nil
	case e.Unfit != "":
		return step{}, errs.New(errs.Invalid, "the engine of this machine cannot be in a swarm, because %s: set DOCKER_HOST to a Docker engine that "+
			"runs as root on Linux, or start this runner without -swarm", e.Unfit)
	case e.Inactive && v.swarm == nil:
		return step{action: initialize}, nil
	case e.Inactive:
		return step{action: join}, nil
	case !e.Manager && v.swarm == nil:
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine is a worker in a swarm that the cluster does not know: "+
			"start a runner with -swarm on one of its managers first")
	case e.Manager && v.swarm != nil && e.ID != v.swarm.GetId(), !e.Manager && !shareManager(e, v.swarm):
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine is in another swarm than the cluster's, and stays there. "+
			"To move it, run \"docker swarm leave --force\" here, which ends the services that run here")
	case !e.Manager:
		return step{}, nil
	case !isRecorded(e, v.swarm):
		return step{action: record}, nil
	}
	return balance(e.Nodes, v.servers, v.down), nil
}

// shareManager reports whether a worker's swarm is the cluster's. Workers do not know its ID.
func shareManager(e *State, s *runnerpb.Swarm) bool {
	return slices.ContainsFunc(e.Managers, func(addr string) bool { return slices.Contains(s.GetManagers(), addr) })
}

// isRecorded reports whether other engines can join with what the cluster knows.
func isRecorded(e *State, s *runnerpb.Swarm) bool {
	hash := sha256.Sum256([]byte(e.JoinToken))
	return slices.Equal(e.Managers, s.GetManagers()) && bytes.Equal(hash[:], s.GetJoinTokenHash())
}

// balance chooses the managers: as many as there are servers, but an odd number, because another
// one more does not help. A manager that is down is demoted when the quorum gets smaller by that,
// or after another one has taken its place. It is not removed from the swarm: when it comes
// back, it is a worker.
func balance(nodes []Node, servers int, down map[string]bool) step {
	var managers, lost, workers []Node
	for _, n := range nodes {
		switch {
		case n.Manager && down[n.ID]:
			lost = append(lost, n)
		case n.Manager:
			managers = append(managers, n)
		case n.Ready:
			workers = append(workers, n)
		}
	}
	want := min(servers, len(managers)+len(workers))
	if want%2 == 0 {
		want--
	}
	switch {
	case len(managers) < want:
		return step{promote, workers[0]}
	case len(lost) > 0 && len(managers)+len(lost) > len(managers)|1:
		return step{demote, lost[0]}
	}
	return step{}
}
