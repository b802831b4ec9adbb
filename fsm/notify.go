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
	maxTargets           = 10  // of a project, and without one
	maxRestrictedTargets = 200 // in the cluster
)

func addNotifyKinds(k kinds) {
	add(k, nodeVersion4, notifyAdd, aboutNewTarget)
	add(k, nodeVersion4, notifyRemove, aboutTarget)
	add(k, nodeVersion4, notifyTest, aboutTarget)
	add(k, nodeVersion4, notifyAlerts, aboutCluster)
	add(k, nodeVersion4, notifyAttempt, aboutCluster)
	add(k, nodeVersion4, notifyReport, aboutCluster)
}

func aboutNewTarget(_ *op, c *commandpb.NotifyAdd) ([]subject, error) {
	return changes(access.Object{Project: c.GetTarget().GetProject()}), nil
}

// aboutTarget leaves the targets of admins to admins.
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
		Id: t.GetId(), Name: t.GetName(), Project: t.GetProject(), Events: t.GetEvents(),
		Service: t.GetService(), Host: t.GetHost(), SealedUrl: t.GetSealedUrl(),
		Restricted: o.caller.scope.Holds(policypb.Right_RIGHT_ADMINISTER) != nil,
		Actor:      actorOf(o), CreatedAt: o.now, Status: &notifypb.Status{}, Outbox: &notifypb.Outbox{},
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

// nameTarget gives a new target a name, or checks its own, if there is room for it.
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
		return errs.New(errs.AlreadyExists, "there is a target %q already: remove it, or choose another name", row.GetName())
	case len(taken) >= maxTargets:
		return errs.New(errs.Exhausted, "%s has %d targets, which is the limit: remove one", access.Object{Project: row.GetProject()}, maxTargets)
	case row.GetRestricted() && restricted >= maxRestrictedTargets:
		return errs.New(errs.Exhausted, "developers have added %d targets, which is the limit: ask an admin", maxRestrictedTargets)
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

// removeTargets also forgets the alerts with the last target: nobody keeps them up to date then.
func removeTargets(o *op, targets ...*notifypb.Target) {
	if drop(o, targets); len(o.NotifyTargets()) == 0 {
		drop(o, o.Alerts())
	}
}

// forgetNotifications keeps the targets of a project from hearing of another one with its name.
func forgetNotifications(o *op, project string) {
	drop(o, slices.DeleteFunc(o.Alerts(), func(a *notifypb.Alert) bool { return a.GetEvent().GetApp().GetProject() != project }))
	removeTargets(o, slices.DeleteFunc(o.NotifyTargets(), func(t *notifypb.Target) bool { return t.GetProject() != project })...)
}

// disableTargets keeps developers who have lost their access from learning more.
func disableTargets(o *op, lost func(*notifypb.Target) bool) {
	for _, t := range o.NotifyTargets() {
		if t.GetRestricted() && !t.GetDisabled() && lost(t) {
			row := proto.CloneOf(t)
			row.Disabled, row.Outbox = true, &notifypb.Outbox{}
			state.Put(o.WriteTx, row)
		}
	}
}

// owns reports whether a target was added with a token or, by single sign-on, with another one of the same person.
func owns(o *op, token *authpb.Token, t *notifypb.Target) bool {
	own := o.Token(t.GetActor().GetTokenId())
	return own.GetId() == token.GetId() ||
		own.GetCreatedBy() == state.CreatedBySSO && token.GetCreatedBy() == state.CreatedBySSO && own.GetSubject() == token.GetSubject()
}

// renewTargets lets a person's targets last as long as a new login, if that could add them.
func renewTargets(o *op, login *authpb.Token) {
	for _, t := range o.NotifyTargets() {
		if t.GetRestricted() && !t.GetDisabled() && owns(o, login, t) &&
			access.OfToken(login).Check(policypb.Right_RIGHT_CHANGE, state.ObjectOf(t)) == nil &&
			login.GetExpiresAt().AsTime().After(o.Token(t.GetActor().GetTokenId()).GetExpiresAt().AsTime()) {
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
