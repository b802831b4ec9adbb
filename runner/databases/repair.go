package databases

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
)

// failoverLimit is how long a repair waits for the members that are left to connect, and to choose a primary.
const failoverLimit = 90 * time.Second

// Repair replaces or drops the members whose machines have left the swarm or are given up, and gives the database the
// members that it should have. It uses the recorded spec and image, and does not restart members that serve. With force,
// a member goes on without a failed primary although it may lack confirmed writes. Repair returns a message for users.
func (j *Job) Repair(ctx context.Context, name string, force bool) (string, error) {
	t, err := openStarted(ctx, j, name)
	if err != nil {
		return "", err
	}
	old := t.db.GetSpec().GetPlacement()
	switch {
	case t.db.GetState() != databasepb.State_STATE_READY || t.db.GetRename().GetPending():
		return "left alone, because it is being created, replaced or destroyed", nil
	case old.GetSwarm() == "":
		return `left alone, because it is not in a swarm; "waypoint up" moves it into one`, nil
	case old.GetSwarm() != t.pool.Swarm: // A recovery has made a new swarm.
		if err := t.checkReach(); err != nil {
			return "", err
		}
		if err := t.moveToSwarm(ctx); err != nil {
			return "", err
		}
		old = t.db.GetSpec().GetPlacement()
	}
	remaining := t.withoutLost(old)
	if force && !t.hadPrimary {
		remaining = t.withoutFailed(remaining)
	}
	if len(remaining.GetMembers()) == 0 {
		return "", errDataIsGone(old.GetMembers()[0])
	}
	if err := t.record(ctx, false); err != nil { // the members need the servers' addresses from its answer
		return "", err
	}
	if len(remaining.GetMembers()) < len(old.GetMembers()) {
		if err := t.shrink(ctx, remaining, force); err != nil {
			return "", err
		}
	}
	if err := t.grow(ctx); err != nil {
		return "", err
	}
	note, err := t.resize(ctx)
	if err != nil {
		return "", err
	}

	status, err := t.synchronize(ctx)
	if err == nil {
		status, err = t.awaitPrimary(ctx, status)
	}
	return status.GetSummary() + note, err
}

// awaitPrimary returns an error unless a database has a primary soon, since a repair has not helped otherwise.
func (t *target) awaitPrimary(ctx context.Context, status *databasepb.Status) (*databasepb.Status, error) {
	if hasPrimary(status) || t.db.IsStopped() {
		return status, nil
	}

	status, err := t.awaitBriefly(ctx, "it has a primary", hasPrimary)
	if errs.Is(err, errs.Unavailable) && len(t.withoutFailed(t.db.GetSpec().GetPlacement()).GetMembers()) < len(status.GetMembers()) {
		err = errs.New(errs.Conflict, "it has no primary, because no member that runs is known to have all confirmed writes: "+
			`bring its other machines back, or accept the loss with "waypoint database repair %s -project=%s -workspace=%s -force"`,
			t.db.Name(), t.Project, t.Workspace)
	}
	return status, err
}

func hasPrimary(s *databasepb.Status) bool { return s.With(databasepb.Role_ROLE_PRIMARY) != nil }

// withoutFailed returns a placement without the members whose machines have failed, unless that would leave none.
func (t *target) withoutFailed(old *databasepb.Placement) *databasepb.Placement {
	p := proto.CloneOf(old)
	p.Members = slices.DeleteFunc(p.Members, func(m *databasepb.Member) bool { return t.hosts.Machine(m.GetHost()).GetFailed() })
	if len(p.Members) == 0 {
		return old
	}
	return p
}

// withoutLost returns a placement without the members whose machines have left the swarm.
func (t *target) withoutLost(old *databasepb.Placement) *databasepb.Placement {
	p := proto.CloneOf(old)
	p.Members = slices.DeleteFunc(p.Members, func(m *databasepb.Member) bool {
		_, found := t.machineOf(m, old)
		return !found
	})
	return p
}

// shrink removes all members but the remaining ones. The record changes last, so that the next job repeats all steps.
func (t *target) shrink(ctx context.Context, remaining *databasepb.Placement, force bool) error {
	if len(remaining.GetMembers()) == 1 || (force && !t.hadPrimary && !t.electsPrimary(ctx)) {
		if err := t.continueAlone(ctx, remaining.GetMembers(), force); err != nil {
			return err
		}
	}
	spec := t.db.GetSpec()
	for _, m := range spec.GetPlacement().GetMembers() {
		if hasName(remaining, m.GetName()) {
			continue
		}
		t.printf("drop %s, because %s has failed or left the swarm", m.GetName(), m.GetHost())
		if err := t.containers().RemoveMember(ctx, m.GetName()); err != nil {
			return err
		}
	}
	if spec.WantedMembers == nil { // Otherwise a single member would look like the project's choice.
		spec.WantedMembers = new(uint32(0))
	}
	spec.Placement = remaining
	return t.record(ctx, false)
}

// electsPrimary reports whether the members that run choose a primary by themselves, which loses nothing.
func (t *target) electsPrimary(ctx context.Context) bool {
	_, err := t.awaitBriefly(ctx, "it has a primary", hasPrimary)
	return err == nil
}

// newestMember returns the member that has the most data among those that are connected, or nil.
func newestMember(status *databasepb.Status, members []*databasepb.Member) *databasepb.Member {
	connected := slices.DeleteFunc(slices.Clone(members), func(m *databasepb.Member) bool {
		return status.Member(m.GetName()).GetInstanceId() == ""
	})
	if len(connected) == 0 {
		return nil
	}
	return slices.MinFunc(connected, func(a, b *databasepb.Member) int {
		first, second := status.Member(a.GetName()), status.Member(b.GetName())
		return cmp.Or(cmp.Compare(second.GetTimeline(), first.GetTimeline()), cmp.Compare(first.GetLagBytes(), second.GetLagBytes()))
	})
}

// continueAlone lets the newest of the remaining members accept writes without a replica.
func (t *target) continueAlone(ctx context.Context, remaining []*databasepb.Member, force bool) error {
	isConnected := func(s *databasepb.Status) bool { return newestMember(s, remaining) != nil }
	status, err := t.awaitBriefly(ctx, "its last member runs", isConnected)
	if err != nil {
		return err
	}

	last := newestMember(status, remaining)
	t.printf("let %s on %s go on alone", last.GetName(), last.GetHost())
	argv := database.Command(database.ActionAlone)
	if force {
		argv = append(argv, "force")
	}
	err = t.execIn(ctx, status.Member(last.GetName()).GetInstanceId(), argv, nil, t.Output, t.Output)
	switch {
	case errors.Is(err, errExited) && force:
		return errs.New(errs.Conflict, `its last member, %s, cannot take over: use "waypoint restore -newest -as=COPY %s"`,
			last.GetName(), t.db.Name())
	case errors.Is(err, errExited):
		return errs.New(errs.Conflict, "its last member, %s, may lack confirmed writes: "+
			`use "waypoint restore -newest -as=COPY %s", or accept their loss with `+
			`"waypoint database repair %[2]s -project=%s -workspace=%s -force"`,
			last.GetName(), t.db.Name(), t.Project, t.Workspace)
	case err == nil && t.engine.Traits().Asynchronous:
		return t.start(ctx, last)
	}
	return err
}

// grow adds the members that the database may have, and starts all members that do not run although their machines do.
func (t *target) grow(ctx context.Context) error {
	spec := t.db.GetSpec()
	wanted := 0
	if !spec.MayGrow() {
		wanted = 1
	}
	placement, err := t.place(spec.GetPlacement(), wanted)
	if err != nil {
		return err
	}
	grows := len(placement.GetMembers()) > len(spec.GetPlacement().GetMembers())
	if grows {
		// New members can only copy their data from a primary.
		if _, err := t.awaitBriefly(ctx, "it has a primary", hasPrimary); err != nil {
			return err
		}
	}
	spec.Placement = placement
	// Restarting the proxies cuts connections. It is needed only if a job of release 0.2 has last configured them, which
	// lists just the members that there were.
	if grows && spec.WantedMembers == nil {
		if err := t.startProxy(ctx); err != nil {
			return err
		}
	}
	if err := t.record(ctx, false); err != nil {
		return err
	}
	missing, _, err := t.differences(ctx)
	if err != nil {
		return err
	}
	// Two members that start together could form a majority of their own, with old data that their machines still have.
	for _, m := range missing {
		if err := t.start(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

// awaitBriefly is await for something that follows a failure within failoverLimit, or else needs a human.
func (t *target) awaitBriefly(
	ctx context.Context, goal string, done func(*databasepb.Status) bool,
) (*databasepb.Status, error) {
	deadline := time.Now().Add(failoverLimit)
	status, err := t.await(ctx, goal, nil, func(s *databasepb.Status) bool {
		return done(s) || time.Now().After(deadline)
	})
	if err == nil && !done(status) {
		err = errs.New(errs.Unavailable, `waited %s until %s: %s; see "waypoint logs -app=%s"`,
			failoverLimit, goal, status.GetSummary(), t.db.Name())
	}
	return status, err
}
