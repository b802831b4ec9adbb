package swarm

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/runnerpb"
	"waypoint/errs"
)

// action is something that a job does about the swarm.
type action int

const (
	nothing     action = iota
	initialize         // make a swarm
	join               // join the cluster's swarm as a worker
	record             // record the swarm that this engine manages as the cluster's swarm
	promote            // make a worker a manager
	demote             // make a manager that is down a worker
	lengthen           // give the nodes certificates that last
	endPatience        // undo what a change of the leader has left behind
)

// step is the next thing to do.
type step struct {
	action action
	node   Node // the node to promote or demote
}

// view is all that the next step depends on.
type view struct {
	engine       *State
	swarm        *runnerpb.Swarm // the swarm that the cluster has recorded, or nil
	liveManagers []string        // the machines that manage that swarm and whose runners are connected
	servers      int             // how many servers the cluster has
	longDown     map[string]bool // the IDs of the nodes that have been down for longer than a reboot takes

	labels map[string]map[string]string // the labels of the machines, as plugin.Labels returns them
	routes []string                     // the networks that any machine has a route to

	isolated []string                          // the machines that must not be managers now
	bootedAt map[string]*timestamppb.Timestamp // by the names of the machines
}

func (v view) isIsolated(n Node) bool {
	return slices.ContainsFunc(v.isolated, func(host string) bool { return strings.EqualFold(host, n.Host) })
}

// next returns the next step for this engine, or an error that says what its user must do.
func (v view) next() (step, error) {
	e := v.engine
	switch {
	case hasExpired(e.Problem):
		return step{}, errs.New(errs.Conflict, "the certificate with which this machine takes part in the swarm is not valid: "+
			`check its clock. If the machine was off for weeks, run "waypoint machine recover USER@HOST" with any server`)
	case e.Problem != "":
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine has a problem with its swarm: %s. "+
			`The other managers may still have a quorum, so first check that this machine reaches them at the ports %s. `+
			`If they are lost for good, or this machine was removed, see "waypoint help troubleshooting"`, e.Problem, ports)
	case e.Starting:
		return step{}, nil
	case e.Unfit != "":
		return step{}, errs.New(errs.Invalid, "the engine of this machine cannot be in a swarm, because %s: "+
			"set DOCKER_HOST to a Docker engine that runs as root on Linux, or start this runner without -swarm",
			e.Unfit)
	case e.Inactive && v.swarm == nil:
		return step{action: initialize}, nil
	case e.Inactive:
		return step{action: join}, nil
	case !e.Manager && v.swarm == nil:
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine is a worker in a swarm that the "+
			"cluster does not know: start a runner with -swarm on one of its managers first")
	case v.swarm != nil && !isIn(e, v.swarm):
		return step{}, errs.New(errs.Conflict, "the Docker engine of this machine is in another swarm than the "+
			"cluster's, and stays there. To move it, run \"docker swarm leave --force\" here, which ends the "+
			"services that run here")
	case !e.Manager:
		return step{}, nil
	case !isRecorded(e, v.swarm):
		return step{action: record}, nil
	case e.ShortCertificates && !slices.ContainsFunc(e.Nodes, func(n Node) bool { return !n.Ready }):
		return step{action: lengthen}, nil // The rotation would not end while a node is away.
	}

	// The swarm counts a worker as ready for some seconds after it was isolated.
	eligible := slices.DeleteFunc(slices.Clone(e.Nodes), func(n Node) bool { return !n.Manager && v.isIsolated(n) })
	next := balance(eligible, v.servers, v.longDown)
	if next.action == nothing && e.IsPatient {
		return step{action: endPatience}, nil
	}
	return next, nil
}

// hasExpired reports whether the problem of an engine is the date of its certificate. Docker has only a text for that.
func hasExpired(problem string) bool {
	return strings.Contains(problem, "certificate") && (strings.Contains(problem, "expired") || strings.Contains(problem, "not valid after"))
}

// isIn reports whether an engine is in the recorded swarm. A worker does not know the ID of its swarm, so it has to
// know one of the recorded managers.
func isIn(e *State, recorded *runnerpb.Swarm) bool {
	if e.Manager {
		return e.ID == recorded.GetId()
	}
	isRecordedManager := func(addr string) bool { return slices.Contains(recorded.GetManagers(), addr) }
	return slices.ContainsFunc(e.Managers, isRecordedManager)
}

// isRecorded reports whether the cluster has the current managers and join token of a manager's swarm.
func isRecorded(e *State, s *runnerpb.Swarm) bool {
	hash := sha256.Sum256([]byte(e.JoinToken))
	return slices.Equal(e.Managers, s.GetManagers()) && bytes.Equal(hash[:], s.GetJoinTokenHash())
}

// hasSuccessor reports whether a node will never return, because its machine has joined the swarm again.
func hasSuccessor(n Node, nodes []Node) bool {
	return !n.Ready && slices.ContainsFunc(nodes, func(other Node) bool { return other.Ready && other.Host == n.Host })
}

// balance chooses the managers. The swarm gets as many managers as the cluster has servers, rounded down to an odd
// number, because an even number of managers survives no more failures. A manager that has been down for long is
// demoted if that makes the quorum smaller, or after another node has taken its place. It stays in the swarm, so it is
// a worker when it comes back.
func balance(nodes []Node, servers int, longDown map[string]bool) step {
	var managers, lost, workers []Node
	for _, n := range nodes {
		switch {
		case n.Manager && longDown[n.ID]:
			lost = append(lost, n)
		case n.Manager:
			managers = append(managers, n)
		case n.Ready:
			workers = append(workers, n)
		}
	}
	wanted := min(servers, len(managers)+len(workers))
	if wanted%2 == 0 {
		wanted--
	}
	if len(managers) < wanted {
		return step{action: promote, node: workers[0]}
	}
	// An even number of live managers has the same quorum with one lost manager as without it.
	harmless := 0
	if len(managers)%2 == 0 {
		harmless = 1
	}
	if len(lost) > harmless {
		return step{action: demote, node: lost[0]}
	}
	return step{}
}
