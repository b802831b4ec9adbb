package databases

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
)

// This file changes the members of a database that serves, one at a time. A member is dropped only when those that stay
// serve, so a repair that fails halfway leaves no fewer copies than it has found.

// resize gives the members on machines that are given up successors, and the database its size. It returns what it had to
// leave undone, as the end of a message.
func (t *target) resize(ctx context.Context) (note string, err error) {
	if len(t.db.GetSpec().GetPlacement().GetMembers()) < database.FullMembers || t.engine.Traits().Asynchronous {
		return "", nil
	}

	// Each member may be replaced, which takes two steps.
	for range 2 * database.MaxMembers {
		status, err := t.Find(ctx, t.db.Name())
		if err != nil || !hasPrimary(status) {
			return "", err
		}

		step := t.nextResize(status)
		switch {
		case step.drop != nil:
			err = t.drop(ctx, step.drop)
		case step.adds:
			note, err = t.add(ctx, status, step.replaces)
		default:
			return "", nil
		}
		if err != nil || note != "" {
			return note, err
		}
	}
	return "", nil
}

// resizeStep is the next change of the members. The zero value is none.
type resizeStep struct {
	drop     *databasepb.Member
	adds     bool
	replaces bool // the added member is a successor
}

// nextResize decides what follows for a database with a primary.
func (t *target) nextResize(status *databasepb.Status) resizeStep {
	// Writes wait while the primary has no replica, so no failed machine is waited for then.
	isAlone := len(serving(status)) == 1
	var counted, givenUp []*databasepb.MemberStatus
	for _, m := range status.GetMembers() {
		host := t.hosts.Machine(m.GetMember().GetHost())
		if !hasRole(m) && (host.GetGivenUp() || (isAlone && host.GetFailed())) {
			givenUp = append(givenUp, m)
		} else {
			counted = append(counted, m)
		}
	}

	size := t.size(t.db.GetSpec().GetPlacement())
	isTooLarge := len(status.GetMembers()) > size
	switch {
	case isTooLarge && len(serving(status)) < len(counted):
		return resizeStep{}
	case isTooLarge && len(givenUp) > 0:
		return resizeStep{drop: givenUp[0].GetMember()}
	case isTooLarge:
		return resizeStep{drop: status.With(databasepb.Role_ROLE_REPLICA).GetMember()} // No write waits for it.
	}
	return resizeStep{adds: len(counted) < size, replaces: len(givenUp) > 0}
}

// add starts one more member, and waits until it serves. It returns a note instead if it cannot.
func (t *target) add(ctx context.Context, status *databasepb.Status, isSuccessor bool) (note string, err error) {
	p := t.db.GetSpec().GetPlacement()
	free := slices.DeleteFunc(t.usableMachines(), func(m containers.Machine) bool { return hasMember(p, m) })
	if len(free) == 0 {
		return "; no machine is free for another member", nil
	}

	mebibytes, _ := strconv.ParseUint(t.measureData(ctx, status.With(databasepb.Role_ROLE_PRIMARY)), 10, 32)
	free = slices.DeleteFunc(free, func(m containers.Machine) bool {
		room := t.hosts.Machine(m.Host).GetRoomBytes()
		return room != 0 && room < mebibytes<<20
	})
	if len(free) == 0 {
		return "", errs.New(errs.Exhausted, "no free machine has room for another member, which needs %d MiB: "+
			`free some disk space, or see "waypoint machine add"`, mebibytes)
	}

	// Proxies of release 0.7 know three members, and their restart cuts all connections. Only a lost copy is worth that.
	isKnown, err := t.containers().ProxiesKnow(ctx, t.memberName(database.MaxMembers-1))
	if err == nil && !isKnown && !isSuccessor {
		return `; it gets another member after the next "waypoint up"`, nil
	}
	if err == nil && !isKnown {
		err = t.startProxy(ctx)
	}
	if err != nil {
		return "", err
	}

	size := t.size(p)
	t.rank(free, p)
	added := t.addMember(p, free[0])
	p.SyncReplicas = syncReplicas(len(p.GetMembers()), size)
	if err := t.record(ctx, false); err != nil {
		return "", err
	}
	return "", t.start(ctx, added)
}

// drop removes a member that the database no longer needs. Its machine then deletes its data. The record changes last,
// so that the next job repeats all steps.
func (t *target) drop(ctx context.Context, m *databasepb.Member) error {
	t.printf("drop %s on %s", m.GetName(), m.GetHost())
	if err := t.containers().RemoveMember(ctx, m.GetName()); err != nil {
		return fmt.Errorf("drop %s: %w", m.GetName(), err)
	}

	p := t.db.GetSpec().GetPlacement()
	size := t.size(p)
	p.Members = slices.DeleteFunc(p.Members, func(other *databasepb.Member) bool { return other.GetName() == m.GetName() })
	p.SyncReplicas = syncReplicas(len(p.GetMembers()), size)

	// The list must not grow with each machine that the cluster has ever had.
	p.Vacated = slices.DeleteFunc(p.Vacated, func(host string) bool { return host == m.GetHost() || t.hosts.Machine(host) == nil })
	p.Vacated = append(p.Vacated, m.GetHost())
	return t.record(ctx, false)
}
