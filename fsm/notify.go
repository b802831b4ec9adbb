package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

const (
	// maxTargets is how many targets a project may have. The targets without a project have the same limit.
	maxTargets = 10
	// maxRestrictedTargets is how many targets developers may add in the whole cluster.
	maxRestrictedTargets = 200
)

func aboutNewTarget(_ *op, c *commandpb.NotifyAdd) ([]subject, error) {
	return changes(access.Object{Project: c.GetTarget().GetProject()}), nil
}

// aboutTarget lets only admins change the targets that admins have added.
func aboutTarget[M withID](o *op, c M) ([]subject, error) {
	list, err := existing("target", c.GetId(), o.NotifyTarget)
	if err == nil && !o.NotifyTarget(c.GetId()).GetRestricted() {
		list = append(list, changes(access.Object{})...)
	}
	return list, err
}

func notifyAdd(o *op, c *commandpb.NotifyAdd) (*commandpb.Result, error) {
	t := c.GetTarget()
	if t.GetId() == "" || o.NotifyTarget(t.GetId()) != nil {
		return nil, errs.New(errs.AlreadyExists, "target id %q is empty or already in use", t.GetId())
	}
	if t.GetProject() != "" {
		if err := o.checkApp(t.GetProject(), ""); err != nil {
			return nil, err
		}
	}
	row := &notifypb.Target{
		Id:         t.GetId(),
		Name:       t.GetName(),
		Project:    t.GetProject(),
		Events:     t.GetEvents(),
		Service:    t.GetService(),
		Host:       t.GetHost(),
		SealedUrl:  t.GetSealedUrl(),
		Restricted: o.caller.scope.Holds(policypb.Right_RIGHT_ADMINISTER) != nil,
		Actor:      actorOf(o),
		CreatedAt:  o.now,
		Status:     &notifypb.Status{},
		Outbox:     &notifypb.Outbox{},
	}
	if err := nameTarget(o, row); err != nil {
		return nil, err
	}
	for _, alert := range o.Alerts() {
		if e := alert.GetEvent(); !e.GetResolved() && row.Wants(e) {
			enqueue(o, row.GetOutbox(), e)
		}
	}
	state.Put(o.WriteTx, row)
	return done(row.GetId()), nil
}

// nameTarget checks that there is room for a new target and that its name is free. A target without a name
// is named after its service.
func nameTarget(o *op, row *notifypb.Target) error {
	var taken []string
	restricted := 0
	for _, other := range o.NotifyTargets() {
		if other.GetProject() == row.GetProject() {
			taken = append(taken, other.GetName())
		}
		if other.GetRestricted() {
			restricted++
		}
	}
	switch {
	case slices.Contains(taken, row.GetName()):
		return errs.New(errs.AlreadyExists, "there is a target %q already: remove it, or choose another name",
			row.GetName())
	case len(taken) >= maxTargets:
		return errs.New(errs.Exhausted, "%s has %d targets, which is the limit: remove one",
			access.Object{Project: row.GetProject()}, maxTargets)
	case row.GetRestricted() && restricted >= maxRestrictedTargets:
		return errs.New(errs.Exhausted, "developers have added %d targets, which is the limit: ask an admin",
			maxRestrictedTargets)
	}
	row.Name = cmp.Or(row.GetName(), row.GetService())
	for n := 2; slices.Contains(taken, row.GetName()); n++ {
		row.Name = fmt.Sprintf("%s-%d", row.GetService(), n)
	}
	return nil
}

func notifyRemove(o *op, c *commandpb.NotifyRemove) (*commandpb.Result, error) {
	removeTargets(o, o.NotifyTarget(c.GetId()))
	return done(c.GetId()), nil
}

// removeTargets deletes targets. With the last target it also deletes the alerts, because nobody keeps
// them up to date while there are no targets.
func removeTargets(o *op, targets ...*notifypb.Target) {
	drop(o, targets)
	if len(o.NotifyTargets()) == 0 {
		drop(o, o.Alerts())
	}
}

// forgetNotifications deletes the alerts and targets of a project, so that the targets do not hear of a later
// project with the same name.
func forgetNotifications(o *op, project string) {
	alerts := slices.DeleteFunc(o.Alerts(), func(a *notifypb.Alert) bool {
		return a.GetEvent().GetApp().GetProject() != project
	})
	drop(o, alerts)
	targets := slices.DeleteFunc(o.NotifyTargets(), func(t *notifypb.Target) bool { return t.GetProject() != project })
	removeTargets(o, targets...)
}

// disableTargets disables the targets of developers who have lost their access, so that they learn nothing more.
func disableTargets(o *op, lostAccess func(*notifypb.Target) bool) {
	for _, t := range o.NotifyTargets() {
		if t.GetRestricted() && !t.GetDisabled() && lostAccess(t) {
			row := proto.CloneOf(t)
			row.Disabled = true
			row.Outbox = &notifypb.Outbox{}
			state.Put(o.WriteTx, row)
		}
	}
}

// ownsTarget reports whether a target was added with the token or, under single sign-on, with another token
// of the same person.
func ownsTarget(o *op, token *authpb.Token, t *notifypb.Target) bool {
	adder := o.Token(t.GetActor().GetTokenId())
	bothBySSO := adder.GetCreatedBy() == state.CreatedBySSO && token.GetCreatedBy() == state.CreatedBySSO
	return adder.GetId() == token.GetId() || bothBySSO && adder.GetSubject() == token.GetSubject()
}

// renewTargets ties a person's targets to a new login that lasts longer, if that login has the right to add them.
func renewTargets(o *op, login *authpb.Token) {
	for _, t := range o.NotifyTargets() {
		if !t.GetRestricted() || t.GetDisabled() || !ownsTarget(o, login, t) {
			continue
		}
		mayAdd := access.OfToken(login).Check(policypb.Right_RIGHT_CHANGE, state.ObjectOf(t)) == nil
		adder := o.Token(t.GetActor().GetTokenId())
		lastsLonger := login.GetExpiresAt().AsTime().After(adder.GetExpiresAt().AsTime())
		if mayAdd && lastsLonger {
			row := proto.CloneOf(t)
			row.Actor.TokenId = login.GetId()
			state.Put(o.WriteTx, row)
		}
	}
}

func notifyTest(o *op, c *commandpb.NotifyTest) (*commandpb.Result, error) {
	row := proto.CloneOf(o.NotifyTarget(c.GetId()))
	switch {
	case row.GetDisabled():
		return nil, errs.New(errs.Conflict, "%s", row.Problem())
	case !c.GetEvent().IsTest():
		return nil, errs.New(errs.Invalid, "the event is no test")
	}
	enqueue(o, row.GetOutbox(), c.GetEvent())
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}
