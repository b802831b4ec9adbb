package storage

import (
	"context"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"waypoint/errs"
	"waypoint/internal/placement"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

const labelRemedy = `label a machine with "waypoint machine label NAME KEY=VALUE", or change the placement`

// CheckPlacement returns an error if no machine can run a deployment with these demands.
func CheckPlacement(ctx context.Context, demands plugin.Demands, labels plugin.Labels) error {
	e, err := engine.Connect(ctx)
	if err != nil {
		return err
	}
	defer e.Close()
	swarmID, err := e.SwarmID(ctx)
	if err != nil {
		return err
	}
	l, err := newLocator(ctx, e, &Request{DeployRequest: plugin.DeployRequest{Labels: labels}}, swarmID != "")
	if err != nil {
		return err
	}
	return l.place(ctx, demands)
}

// place makes the locator follow the placement of a deployment, and returns an error if no machine can run it.
func (l *locator) place(ctx context.Context, demands plugin.Demands) (err error) {
	l.placement = demands.Placement
	if len(l.placement) == 0 {
		return nil
	}
	l.labels, err = l.req.Labels(ctx)
	if err != nil {
		return err
	}
	rules := placement.Describe(l.placement)
	var matching []string
	for _, n := range l.nodes {
		if l.matches(&n) {
			matching = append(matching, n.Description.Hostname)
		}
	}
	free := l.freeNode()
	own := placement.Machine{Name: l.Settings.Name, Labels: engine.LabelsOfHost(l.labels, l.Settings.Name)}
	switch {
	case len(l.nodes) == 0 && own.Matches(l.placement):
		return nil
	case len(l.nodes) == 0:
		return errs.New(errs.Conflict, "%s does not match the placement (%s), and the app can run only on the machine "+
			"of the job: %s", own.Name, rules, labelRemedy)
	case len(matching) == 0:
		return errs.New(errs.Conflict, "no machine matches the placement (%s): %s", rules, labelRemedy)
	case free == nil:
		return errs.New(errs.Conflict, `the placement (%s) matches only %s, which can take no work now: `+
			`see "waypoint machine list"`, rules, strings.Join(matching, ", "))
	case demands.Standalone && !own.Matches(l.placement):
		return errs.New(errs.Conflict, "a standalone app runs on the machine of its job, and %s does not match the "+
			"placement (%s): add -remote -host=%s", own.Name, rules, free.Description.Hostname)
	}
	return nil
}

// matches reports whether a node satisfies the placement, with the labels that its machine has in the cluster.
func (l *locator) matches(n *swarm.Node) bool {
	m := engine.MachineOf(*n)
	m.Labels = engine.LabelsOfHost(l.labels, m.Name)
	return m.Matches(l.placement)
}

// freeNode returns the node for storage that is on no machine yet: the engine's own, unless the placement rules that
// out. It returns nil if no node that matches can start tasks.
func (l *locator) freeNode() *swarm.Node {
	own := l.node(l.Settings.Swarm.NodeID)
	suits := func(n swarm.Node) bool {
		return l.matches(&n) && !isDown(&n) && n.Spec.Availability == swarm.NodeAvailabilityActive
	}
	if len(l.placement) == 0 || (own != nil && suits(*own)) {
		return own
	}
	if at := slices.IndexFunc(l.nodes, suits); at >= 0 {
		return &l.nodes[at]
	}
	return nil
}

// checkPlaced returns an error if the storage of a deployment is on a machine that does not match its placement. Data
// never moves because of a placement.
func (l *locator) checkPlaced(found layout) error {
	node := found.node
	remedy := `label that machine, or move its volumes with "waypoint restore -host=HOST VOLUME"`
	if node == nil && found.writer() != "" {
		node = engine.NodeNamed(l.nodes, found.writer())
		remedy = `label that machine, or move its volumes with "waypoint volume move"`
	}
	if node == nil || l.matches(node) {
		return nil
	}
	return errs.New(errs.Conflict, "the app's volumes or directories are on %s, which does not match the placement "+
		"(%s): %s", node.Description.Hostname, placement.Describe(l.placement), remedy)
}
