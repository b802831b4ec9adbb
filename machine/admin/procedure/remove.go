package procedure

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/machine/admin/lifecycle"
	"waypoint/machine/admin/setup"
)

// removal takes one machine out of the cluster, with or without a successor.
type removal struct {
	*Session
	request lifecycle.RemovalRequest
	plan    *lifecycle.Removal
	host    *setup.Host // It is nil if ssh does not reach the machine.
}

// Remove takes a machine out of the cluster. With force, it accepts the loss of data and of the quorum.
func Remove(ctx context.Context, s *Session, name string, force bool) (*Result, error) {
	r := &removal{Session: s, request: lifecycle.RemovalRequest{Name: name, Force: force}}
	c, err := r.readAll(ctx)
	if err != nil {
		return nil, err
	}
	if err := r.look(ctx, c); err != nil {
		return nil, err
	}
	text := fmt.Sprintf("Machine %s is removed. %s", name, r.describeDisk())
	if r.request.Removed && len(r.plan.Steps) == 0 {
		// The swarm may still lack a manager, which needs no consent.
		text = fmt.Sprintf("Machine %s was removed already.", name)
	} else if err := r.Confirm(ctx, r.plan.Summary, fmt.Sprintf("Remove %s?", name)); err != nil {
		return nil, err
	}
	if err := r.carryOut(ctx, func() error { return nil }); err != nil {
		return nil, err
	}
	return r.result(r.plan.Summary, text), nil
}

// look finds out how the machine is, and makes the plan.
func (r *removal) look(ctx context.Context, c *lifecycle.Cluster) (err error) {
	name := r.request.Name
	m := c.Machine(name).GetMachine()
	if m == nil {
		if err := r.checkWasRemoved(ctx); err != nil {
			return err
		}
		r.request.Removed = true
		// An earlier run may have ended before this step. Nothing depends on it, and a user may have no such list.
		_ = r.forgetLocally(ctx, name)
	}
	if !r.request.Removed {
		r.Progress(name, "looking whether it is on")
		r.host = r.reach(ctx, m)[name]
	}
	r.request.Reachable = r.host != nil
	r.request.Now = r.Now()
	r.plan, err = lifecycle.PlanRemoval(c, r.request)
	return err
}

// checkWasRemoved tells the name of a machine that an interrupted run has removed from a mistyped name.
func (r *removal) checkWasRemoved(ctx context.Context) error {
	name := r.request.Name
	reply, err := authpb.NewAuthClient(r.Cluster).ListTokens(ctx, &authpb.ListTokensRequest{All: true})
	if err != nil {
		return fmt.Errorf("list the tokens: %w", err)
	}
	for _, t := range reply.GetTokens() {
		ofService := t.GetKind() == authpb.TokenKind_TOKEN_KIND_MACHINE && t.GetSubject() == name
		if t.GetRevokedAt() != nil && (ofService || t.GetHost() == name) {
			return nil
		}
	}
	return errs.New(errs.NotFound, `the cluster has no machine %q: see "waypoint machine list"`, name)
}

// carryOut takes the steps of the plan. A machine that runs gets its successor first, so that the cluster is never
// weaker than it was. A machine that is gone leaves first, because the successor may have its name and its address.
func (r *removal) carryOut(ctx context.Context, addSuccessor func() error) error {
	evacuate := func() error { return unfinished(r.evacuate(ctx)) }
	takeOut := func() error { return unfinished(r.takeOut(ctx)) }
	steps := []func() error{takeOut, addSuccessor}
	restores := r.plan.Moves
	switch {
	case r.plan.Alive:
		steps = []func() error{addSuccessor, evacuate, takeOut}
		restores = nil
	case r.request.Removed:
		steps = []func() error{addSuccessor}
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	if err := r.restoreData(ctx, restores, r.plan.Repairs); err != nil {
		return unfinished(err)
	}
	// Until another machine is a manager in its place, the swarm cannot bear the loss of a second one.
	if err := setup.ChooseManagers(ctx, r.Cluster, r.Progress); err != nil {
		return fmt.Errorf("%s is removed, but the swarm may still lack a manager: %w", r.request.Name, err)
	}
	c, err := r.readAll(ctx)
	if err != nil {
		return unfinished(err)
	}
	r.keepOneManager(ctx, c)
	r.todos = append(r.todos, c.Takeovers()...)
	return nil
}

// drain returns when the machine is drained.
func (r *removal) drain(ctx context.Context) error {
	name := r.request.Name
	c, err := r.readAll(ctx)
	if err != nil || c.IsDrained(name) {
		return err
	}
	// The cluster refuses to stop the apps with volumes, to which the user has agreed.
	stopsOnlyVolumes := len(r.plan.Moves) > 0 && len(c.Blockers(name)) == 0
	r.Progress(name, "draining")
	ctx, cancel := context.WithTimeout(ctx, moveLimit)
	defer cancel()
	follower := NewFollower(r.Cluster, func(line string) { r.Progress(name, line) })
	return follower.Drain(ctx, &machinepb.DrainRequest{
		Name: name, Reason: machinepb.Drain_REASON_MANUAL, Force: r.request.Force || stopsOnlyVolumes,
	})
}

// evacuate drains the machine, and moves its volumes.
func (r *removal) evacuate(ctx context.Context) error {
	if err := r.copyToOthers(ctx); err != nil {
		return err
	}
	if err := r.drain(ctx); err != nil {
		return err
	}
	if err := r.handOver(ctx); err != nil || len(r.plan.Moves) == 0 {
		return err
	}
	if err := r.checkNoWriters(ctx); err != nil {
		return err
	}
	for _, move := range r.plan.Moves {
		if err := r.moveVolume(ctx, move); err != nil {
			return fmt.Errorf(`%w; to keep the machine, run "waypoint machine resume %s"`, err, r.request.Name)
		}
	}
	return nil
}

// checkNoWriters makes sure that the last backups of the volumes have all their writes. A drain does not stop the
// containers outside of the swarm.
func (r *removal) checkNoWriters(ctx context.Context) error {
	var sources []string
	for _, move := range r.plan.Moves {
		sources = append(sources, move.Volume.GetVolume().GetSource())
	}
	running, err := r.host.Run(ctx, "volume-users.sh", sources...)
	if err != nil {
		return fmt.Errorf("%s: list the containers with volumes: %w", r.request.Name, err)
	}
	if running == "" {
		return nil
	}
	return errs.New(errs.Conflict,
		`containers on %s still use its volumes: %s; wait for them, or run "docker stop" there`,
		r.request.Name, strings.Join(strings.Fields(running), ", "))
}

// takeOut removes the machine from the swarm, the servers and the cluster's state. The state comes last, because a
// repeated command finds the machine there.
func (r *removal) takeOut(ctx context.Context) error {
	name := r.request.Name
	leaving := []string{name}
	c, err := r.readMachines(ctx)
	if err != nil {
		return err
	}
	if err := r.dropAddresses(c, leaving); err != nil {
		return err
	}
	if err := r.onHost(ctx, "leaving the swarm", "leave-swarm.sh", r.plan.Heir); err != nil {
		return err
	}
	if r.plan.Server != nil {
		r.Progress(name, "removing its server from the cluster")
		request := &clusterpb.RemoveNodeRequest{Node: r.plan.Server.GetId(), Force: r.request.Force}
		if _, err := clusterpb.NewClusterClient(r.Cluster).RemoveNode(ctx, request); err != nil {
			return fmt.Errorf("remove server %s: %w", r.plan.Server.GetName(), err)
		}
	}
	if err := r.onHost(ctx, "stopping its services", "stop-services.sh"); err != nil {
		return err
	}
	if c.HasSwarm() {
		if err := r.expel(ctx, name, leaving); err != nil {
			return err
		}
	}
	return r.forget(ctx, name)
}

// onHost runs a script on the machine, if ssh reaches it.
func (r *removal) onHost(ctx context.Context, doing, script string, args ...string) error {
	if r.host == nil {
		return nil
	}
	r.Progress(r.request.Name, doing)
	if _, err := r.host.Run(ctx, script, args...); err != nil {
		return fmt.Errorf("%s: %s: %w", r.request.Name, doing, err)
	}
	return nil
}

// describeDisk says what is left on the machine.
func (r *removal) describeDisk() string {
	const dns = " If no other machine has taken its address, remove that address from your DNS records."
	if r.host == nil {
		return "If you can reach its disk, wipe it: it holds the cluster's keys." + dns
	}
	text := "Its volumes and its members' data stay in Docker's volumes, and backups in /var/lib/waypoint-runner."
	if store := r.host.System.Store; store != "" {
		text += " Its copies of volumes stay in " + store + "."
	}
	if r.host.System.Node != nil {
		text += fmt.Sprintf(" %s holds the cluster's keys: wipe it before you give the machine away.",
			r.host.System.DataDir)
	}
	return text + dns
}
