package databases

import (
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/runner/databases/containers"
)

// Move takes a database of one member to another machine: it adds a replica there, switches over, and drops the old
// member, whose volumes stay. It also finishes a move that was interrupted. Move returns a message for users.
func (j *Job) Move(ctx context.Context, name, host string) (string, error) {
	t, err := openStarted(ctx, j, name)
	if err != nil {
		return "", err
	}
	spec := t.db.GetSpec()
	members := spec.GetPlacement().GetMembers()
	isThere := func(m *databasepb.Member) bool { return m.GetHost() == host }
	elsewhere := slices.DeleteFunc(slices.Clone(members), isThere)
	switch {
	case t.db.GetState() != databasepb.State_STATE_READY || t.db.GetRename().GetPending():
		return "", errs.New(errs.Conflict, "it is being created, replaced or destroyed: finish that first")
	case t.pool.Swarm == "" || spec.GetPlacement().GetSwarm() != t.pool.Swarm:
		return "", errs.New(errs.Conflict, `it is not in the cluster's swarm: "waypoint up" moves it there`)
	case len(elsewhere) == 0:
		return "it is on " + host + " already", nil
	case len(elsewhere) > 1:
		return "left alone, because it has got further members", nil
	}
	if len(members) == 1 {
		if err := t.placeReplica(ctx, host); err != nil {
			return "", err
		}
	}
	members = t.db.GetSpec().GetPlacement().GetMembers()
	successor := members[slices.IndexFunc(members, isThere)]
	if err := t.switchTo(ctx, successor); err != nil {
		return "", err
	}
	// The old member stops first. Otherwise it could take over again, without the writes that the new one confirms alone.
	t.printf("drop %s on %s", elsewhere[0].GetName(), elsewhere[0].GetHost())
	if err := t.containers().RemoveMember(ctx, elsewhere[0].GetName()); err != nil {
		return "", err
	}
	if err := t.continueAlone(ctx, []*databasepb.Member{successor}, false); err != nil {
		return "", err
	}
	t.db.Spec.Placement.Members = []*databasepb.Member{successor}
	if err := t.record(ctx, false); err != nil {
		return "", err
	}
	status, err := t.awaitHealthy(ctx)
	return status.GetSummary(), err
}

// placeReplica adds a second member to the spec.
func (t *target) placeReplica(ctx context.Context, host string) error {
	i := slices.IndexFunc(t.pool.Machines, func(m containers.Machine) bool { return m.Host == host && m.Ready })
	if i < 0 {
		return errs.New(errs.Unavailable, `%s takes no tasks of the swarm: see "waypoint machine list"`, host)
	}
	if t.db.Spec.WantedMembers == nil { // The proxies of release 0.2 know only the first member.
		if err := t.startProxy(ctx); err != nil {
			return err
		}
		t.db.Spec.WantedMembers = new(uint32(1))
	}
	p := t.db.GetSpec().GetPlacement()
	p.Members = append(p.Members, &databasepb.Member{Name: t.unusedName(p), Machine: t.pool.Machines[i].ID, Host: host})
	return nil
}

// switchTo starts both members of a database, and makes one of them the primary once it has all writes.
func (t *target) switchTo(ctx context.Context, successor *databasepb.Member) error {
	if err := t.record(ctx, false); err != nil {
		return err
	}
	missing, _, err := t.differences(ctx)
	if err != nil {
		return err
	}
	if err := t.start(ctx, missing...); err != nil {
		return err
	}
	if _, err := t.synchronize(ctx); err != nil {
		return err
	}
	leads := func(s *databasepb.Status) bool {
		return s.Member(successor.GetName()).GetRole() == databasepb.Role_ROLE_PRIMARY
	}
	status, err := t.awaitHealthy(ctx)
	if err != nil || leads(status) {
		return err
	}
	replica := status.Member(successor.GetName()).GetInstanceId()
	if err := t.execIn(ctx, replica, database.Command(database.ActionMaintain), nil, t.Output, t.Output); err != nil {
		return fmt.Errorf("copy its backups: %w", err)
	}
	t.printf("switch over to %s", successor.GetName())
	return t.switchOver(ctx, leads)
}

// switchOver lets the primary hand over until done accepts the status. A primary may refuse at first, because it learns
// later than the servers that a new replica is ready.
func (t *target) switchOver(ctx context.Context, done func(*databasepb.Status) bool) error {
	const retryEvery = 5 * time.Second
	deadline := time.Now().Add(failoverLimit)
	for range pace.Attempts(ctx, retryEvery) {
		status, err := t.awaitHealthy(ctx)
		if err != nil || done(status) {
			return err
		}
		err = t.demand(ctx, status, database.ActionSwitchover)
		if err == nil {
			_, err = t.awaitBriefly(ctx, "the replica has taken over", done)
			return err
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("switch over: %w", err)
		}
		t.printf("trying again: %v", err)
	}
	return context.Cause(ctx)
}
