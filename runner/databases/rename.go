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
	// If the password can be set before the restart, apps never meet the previous password. It is set again after the
	// restart, where a failure counts.
	if status, err := t.Find(ctx, t.db.Name()); err == nil {
		_ = t.setPassword(ctx, status)
	}
	if err := t.stopRenamed(ctx); err != nil {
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

// stopRenamed stops all databases of the workspace whose containers may have a previous name or port, and gives
// each the address in its record. Then no two databases can answer under one name.
func (j *Job) stopRenamed(ctx context.Context) error {
	all, err := j.list(ctx)
	if err != nil {
		return err
	}
	for _, status := range all {
		if !status.GetDatabase().GetRename().GetPending() {
			continue
		}
		t, err := j.open(ctx, status.GetDatabase().Name())
		if err != nil {
			return err
		}
		if err := t.stop(ctx); err != nil {
			return fmt.Errorf("stop %s: %w", t.db.Name(), err)
		}
	}
	return nil
}

// stop removes the containers of a database that this engine reaches, and claims its address.
func (t *target) stop(ctx context.Context) error {
	p := t.db.GetSpec().GetPlacement()
	var members []string
	for _, m := range p.GetMembers() {
		members = append(members, m.GetName())
	}
	if t.wasRunning {
		t.printf("stop %s", strings.Join(members, ", "))
	}
	if err := t.containers().Stop(ctx, members); err != nil {
		return err
	}
	if p.GetProxyIp() == "" || !t.isHere() {
		return nil
	}
	return t.containers().ClaimAddress(ctx, p.GetProxyIp())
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
