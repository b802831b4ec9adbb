package databases

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
)

// startRenamed makes the containers of a database agree with its record, and changes nothing else about it.
func (t *target) startRenamed(ctx context.Context) (*databasepb.Status, error) {
	if err := t.checkReach(); err != nil {
		return nil, err
	}
	if err := t.record(ctx, false); err != nil { // the members need the servers' addresses from its answer
		return nil, err
	}
	return t.renameAndConverge(ctx)
}

// renameAndConverge is converge for a database whose rename may be pending. Each step can be repeated.
func (t *target) renameAndConverge(ctx context.Context) (*databasepb.Status, error) {
	if !t.db.GetRename().GetPending() {
		return t.converge(ctx)
	}
	if t.mayKeepMembers(ctx) {
		return t.switchProxies(ctx)
	}
	// If the password can be set before the restart, apps never meet the previous password. It is set again after the
	// restart, where a failure counts.
	if status, err := t.Find(ctx, t.db.Name()); err == nil {
		_ = t.setPassword(ctx, status)
	}
	if err := t.stopRenamed(ctx, (*target).stop); err != nil {
		return nil, err
	}
	status, err := t.converge(ctx)
	if err != nil {
		return nil, err
	}
	if !status.Running() {
		return nil, errs.New(errs.Unavailable, "none of the machines of its members is up")
	}
	var failure error
	_, err = t.await(ctx, "its primary has the password of the apps", nil, func(s *databasepb.Status) bool {
		failure = t.setPassword(ctx, s)
		return failure == nil
	})
	if err != nil {
		return nil, errors.Join(err, failure)
	}
	if err := t.scheduleAbsent(ctx); err != nil {
		return nil, err
	}
	return t.finishRename(ctx)
}

// mayKeepMembers reports whether a renamed database needs only new proxies. If so, its members have the apps' password.
// Outside of a swarm, the name and the port belong to the member's own container.
func (t *target) mayKeepMembers(ctx context.Context) bool {
	if t.pool.Swarm == "" || !t.isHere() {
		return false
	}
	status, err := t.Find(ctx, t.db.Name())
	if err != nil || len(serving(status)) < len(status.GetMembers()) {
		return false
	}
	missing, outdated, err := t.differences(ctx)
	if err != nil || len(missing)+len(outdated) > 0 {
		return false
	}

	// Servers before release 0.7 give the members a script without this action.
	_, err = t.ask(ctx, status, strings.NewReader(t.secrets.GetPassword()+"\n"), database.ActionAdmit)
	return err == nil
}

// switchProxies leads the apps to the running members of a renamed database.
func (t *target) switchProxies(ctx context.Context) (*databasepb.Status, error) {
	if err := t.stopRenamed(ctx, (*target).stopProxies); err != nil {
		return nil, err
	}

	t.printf("switch the clients of %s", t.db.Name())
	if err := t.startProxy(ctx); err != nil {
		return nil, err
	}
	if err := t.containers().AwaitProxies(ctx); err != nil {
		return nil, err
	}

	// An interrupted job may have left writes that wait for no replica.
	if _, err := t.synchronize(ctx); err != nil {
		return nil, err
	}
	return t.finishRename(ctx)
}

func (t *target) finishRename(ctx context.Context) (*databasepb.Status, error) {
	t.db.Rename.Pending = false
	if err := t.record(ctx, false); err != nil {
		return nil, err
	}
	return t.Find(ctx, t.db.Name())
}

// scheduleAbsent lets the swarm start the members whose machines are down as soon as those return.
func (t *target) scheduleAbsent(ctx context.Context) error {
	p := t.db.GetSpec().GetPlacement()
	for _, m := range p.GetMembers() {
		if machine, found := t.machineOf(m, p); found && !machine.Ready {
			t.printf("%s starts when %s is back", m.GetName(), m.GetHost())
			if err := t.containers().Start(ctx, t.describe(m)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *target) setPassword(ctx context.Context, status *databasepb.Status) error {
	_, err := t.ask(ctx, status, strings.NewReader(t.secrets.GetPassword()+"\n"), database.ActionPassword)
	return err
}

// stopRenamed calls stop for the databases whose containers may have this one's name or port under a previous name of
// theirs, and for this one. Then no two databases can answer under one name.
func (t *target) stopRenamed(ctx context.Context, stop func(*target, context.Context) error) error {
	all, err := t.list(ctx)
	if err != nil {
		return err
	}
	for _, status := range all {
		db := status.GetDatabase()
		if !db.GetRename().GetPending() || isOfOtherPair(db, t.db, all) {
			continue
		}
		renamed, err := t.open(ctx, db.Name())
		if err != nil {
			return err
		}
		if err := stop(renamed, ctx); err != nil {
			return fmt.Errorf("stop %s: %w", db.Name(), err)
		}
	}
	return nil
}

// isOfOtherPair reports whether a database has, or has last had, the name of one that apps use beside own. A restore
// replaces all of those at the same time, and each replacement must leave the others alone.
func isOfOtherPair(db, own *databasepb.Database, all []*databasepb.Status) bool {
	if db.GetId() == own.GetId() || db.GetId() == own.GetRename().GetPartnerId() {
		return false
	}
	inUse := db
	if db.IsFormer() {
		inUse = withName(all, db.GetRename().GetPreviousName()).GetDatabase()
	}
	return inUse != nil && !inUse.IsFormer() && inUse.GetId() != own.GetId()
}

// stopProxies is like stop, but leaves the members of a database in this swarm running. No app can reach those.
func (t *target) stopProxies(ctx context.Context) error {
	if !t.isHere() {
		return t.stop(ctx)
	}
	if err := t.containers().StopOldProxies(ctx); err != nil {
		return err
	}
	return t.claimAddress(ctx)
}

// stop removes the containers of a database that this engine reaches, and claims its address.
func (t *target) stop(ctx context.Context) error {
	var members []string
	for _, m := range t.db.GetSpec().GetPlacement().GetMembers() {
		members = append(members, m.GetName())
	}
	if t.wasRunning {
		t.printf("stop %s", strings.Join(members, ", "))
	}
	if err := t.containers().Stop(ctx, members); err != nil {
		return err
	}
	return t.claimAddress(ctx)
}

// claimAddress gives a database the address in its record.
func (t *target) claimAddress(ctx context.Context) error {
	addr := t.db.GetSpec().GetPlacement().GetProxyIp()
	if addr == "" || !t.isHere() {
		return nil
	}
	return t.containers().ClaimAddress(ctx, addr)
}

// checkNotReplacing refuses to destroy a database in the middle of a replacement: the database may still hold its
// partner's address, or be the only one of the two that starts.
func (t *target) checkNotReplacing(ctx context.Context) error {
	if !t.db.GetRename().GetPending() {
		return nil
	}
	partner, err := t.findByID(ctx, t.db.GetRename().GetPartnerId())
	if err == nil && partner.GetRename().GetPending() {
		err = errs.New(errs.Conflict, "it is changing places with %s, and apps could be left without either: "+
			`repeat "waypoint database replace" first, or add -force`, partner.Name())
	}
	return err
}
