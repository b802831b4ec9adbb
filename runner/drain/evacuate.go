package drain

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/runner/engine"
	"waypoint/runner/job"
)

const (
	// gossipPort is the TCP port on which each Docker engine of a swarm listens.
	gossipPort = "7946"
	// probeLimit is how long an engine may take to accept a connection.
	probeLimit = 500 * time.Millisecond
	// noticeLimit is how long the swarm may take to count a node as down. A new leader takes about 30 s.
	noticeLimit = 2 * time.Minute
	// unmarkLimit is how long a job may take to remove its label from the node, also if the job is canceled.
	unmarkLimit = 10 * time.Second
)

// evacuate makes the swarm replace the instances on a lost machine before it has noticed the loss itself.
//
// Draining the node would not help, because the swarm then waits for the old tasks to end. But it rejects at once the
// tasks that a new label of their node rules out. The label stays until the swarm counts the node as down.
func (r *run) evacuate(ctx context.Context, nodes []swarm.Node) (message string, err error) {
	defer func() {
		unmarking, cancel := context.WithTimeout(context.WithoutCancel(ctx), unmarkLimit)
		defer cancel()
		err = errors.Join(err, r.changeNode(unmarking, func(spec *swarm.NodeSpec) { delete(spec.Labels, engine.LabelLost) }))
	}()
	if reason := r.needsNoEvacuation(ctx, nodes); reason != "" {
		return reason, nil
	}
	apps, err := r.movableApps(ctx)
	if err != nil {
		return "", err
	}
	if len(apps) == 0 {
		return "no app without volumes was on " + r.host, nil
	}

	refused, err := r.reject(ctx, apps)
	if err != nil {
		return "", err
	}
	err = job.Await(ctx, noticeLimit, func() (string, error) {
		nodes, err := r.engine.Managers.NodesPromptly(ctx)
		if err == nil && r.needsNoEvacuation(ctx, nodes) != "" {
			return "", nil
		}
		return "the swarm to count " + r.host + " as down", err
	})
	return "the apps without volumes have left " + r.host, errors.Join(refused, err)
}

// evacuateImpaired is evacuate for a machine that is on. The label stays, because the swarm may never count the node as
// down. An app that may run nowhere else stays too.
func (r *run) evacuateImpaired(ctx context.Context) (message string, err error) {
	apps, err := r.movableApps(ctx)
	if err != nil {
		return "", err
	}

	refused, err := r.reject(ctx, slices.DeleteFunc(apps, func(a *app) bool { return a.confined }))
	r.changeRole(ctx, r.roles.Demote)
	return "the apps without volumes leave " + r.host, errors.Join(refused, err)
}

// movableApps returns the apps on the node that have no volumes.
func (r *run) movableApps(ctx context.Context) ([]*app, error) {
	apps, err := r.apps(ctx)
	return slices.DeleteFunc(apps, func(a *app) bool {
		return !a.hasTasksHere() || a.service.PinnedNode() != "" || len(a.service.Copies()) > 0
	}), err
}

// reject makes the swarm replace the tasks of some apps on the node. An app that cannot be changed, as when it has just
// been removed, must not keep the others waiting, so its error is returned apart.
func (r *run) reject(ctx context.Context, apps []*app) (refused, err error) {
	for _, a := range apps {
		a.printf("starting on another machine")
	}
	refused = engine.Each(apps, func(a *app) error { return a.service.AvoidLostNodes(ctx) })

	return refused, r.changeNode(ctx, func(spec *swarm.NodeSpec) {
		if spec.Labels == nil {
			spec.Labels = map[string]string{}
		}
		spec.Labels[engine.LabelLost] = "true"
	})
}

// needsNoEvacuation says why the swarm can be left to itself, or returns "". A machine also counts as lost if only its
// server and its machine service are stopped, and that must end no app.
func (r *run) needsNoEvacuation(ctx context.Context, nodes []swarm.Node) string {
	node := engine.NodeNamed(nodes, r.host)
	switch {
	case node == nil, node.Status.State == swarm.NodeStateDown:
		return fmt.Sprintf("the swarm counts %s as down already", r.host)
	case engineAnswers(ctx, node):
		return fmt.Sprintf("Docker on %s still answers, so its apps stay there", r.host)
	}
	return ""
}

// engineAnswers reports whether the Docker engine of a node accepts connections.
func engineAnswers(ctx context.Context, node *swarm.Node) bool {
	host := node.Status.Addr
	if manager := node.ManagerStatus; manager != nil { // The other address of a leader can be 0.0.0.0.
		host, _, _ = net.SplitHostPort(manager.Addr)
	}
	if host == "" {
		return false
	}
	dialer := net.Dialer{Timeout: probeLimit}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, gossipPort))
	if err != nil {
		return false
	}
	_ = conn.Close() // Nothing was sent.
	return true
}
