package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

// This file keeps a new project from inheriting what outlives a destroyed project of its name: tokens, rules of single
// sign-on, and volumes. All else is deleted with the project, or knows when the project was created. Predecessors
// are recorded from node version 5 on, and without one nothing here has an effect.

// recordDestroyed remembers a project that is being destroyed, and suspends the tokens for it. The caller's own token
// stays good, so that the caller can create the project again.
func recordDestroyed(o *op, project *projectpb.Project) {
	old := o.Predecessor(project.GetName())
	generation := old.NextGeneration()
	actor := actorOf(o)
	row := &projectpb.Predecessor{
		Name: project.GetName(), Generation: generation, CreatedAt: project.GetCreatedAt(),
		DestroyedAt: o.now, DestroyedBy: actor, DestroyedBySso: o.Token(actor.GetTokenId()).GetCreatedBy() == state.CreatedBySSO,
		Inheritance:       &projectpb.Inheritance{TokensSince: generation + 1, VolumesSince: generation + 1},
		FormerInheritance: old.GetInheritance(),
	}
	for _, left := range old.GetVolumes() {
		if !slices.ContainsFunc(project.GetVolumes(), func(v *deploymentpb.Volume) bool { return sameVolume(v, left.GetVolume()) }) {
			row.Volumes = append(row.Volumes, left)
		}
	}
	for _, v := range project.GetVolumes() {
		row.Volumes = append(row.Volumes, &projectpb.LeftVolume{Volume: v, Generation: generation})
	}
	row.Volumes = row.Volumes[max(0, len(row.Volumes)-maxVolumes):]
	row.SuspendedTokens = suspendTokens(o, row, func(token *authpb.Token) bool { return !isDestroyer(o, row, token) })
	state.Put(o.WriteTx, row)
}

// suspendTokens takes a project from the selected tokens that are limited to it. It returns how many of them are valid
// tokens of users, without their logins to the web UI.
func suspendTokens(o *op, p *projectpb.Predecessor, selected func(*authpb.Token) bool) (count uint32) {
	for _, token := range o.Tokens() {
		if !slices.Contains(access.ProjectsOf(token), p.GetName()) || !selected(token) {
			continue
		}
		suspend(o, token, p.GetName(), p.GetGeneration())
		valid := !o.Revoked(token) && !expired(token, o.position.time)
		if valid && token.GetKind() == authpb.TokenKind_TOKEN_KIND_USER && !token.GetSession() {
			count++
		}
	}
	return count
}

// suspend records that a token was for a generation of a project that has been destroyed.
func suspend(o *op, token *authpb.Token, project string, generation uint32) {
	row := proto.CloneOf(token)
	if row.DestroyedProjects == nil {
		row.DestroyedProjects = map[string]uint32{}
	}
	row.DestroyedProjects[project] = generation
	state.Put(o.WriteTx, row)
}

// isDestroyer reports whether a token is that of the user who has destroyed a project: the same token, a login to the web
// UI with it, or another single sign-on of the same person.
func isDestroyer(o *op, p *projectpb.Predecessor, token *authpb.Token) bool {
	if token.GetSession() {
		token = o.Token(token.GetCreatedBy())
	}
	if token == nil {
		return false
	}
	samePerson := p.GetDestroyedBySso() && token.GetCreatedBy() == state.CreatedBySSO && token.GetSubject() == p.GetDestroyedBy().GetName()
	return samePerson || token.GetId() == p.GetDestroyedBy().GetTokenId()
}

// recordCreated is for a project that the caller creates. If somebody else has destroyed the last project of that name, the
// tokens that this user has kept for it, or has made with them since, are suspended too.
func recordCreated(o *op, name string) {
	old := o.Predecessor(name)
	if old == nil || isDestroyer(o, old, o.caller.token) {
		return
	}
	row := proto.CloneOf(old)
	row.TakenOver = true
	state.Put(o.WriteTx, row)
	own := actorOf(o).GetTokenId()
	suspendTokens(o, row, func(token *authpb.Token) bool {
		callers := token.GetId() == own || token.GetSession() && token.GetCreatedBy() == own
		return !callers && descendsFromDestroyer(o, row, token)
	})
}

// descendsFromDestroyer reports whether a token has its projects from one that the destroyer of a project has kept.
func descendsFromDestroyer(o *op, p *projectpb.Predecessor, token *authpb.Token) bool {
	for range maxIssuers {
		if len(token.GetProjects()) == 0 { // whoever has all projects may give out any name
			return false
		}
		if isDestroyer(o, p, token) {
			return true
		}
		token = o.Token(token.GetCreatedBy())
	}
	return true
}

// suspendLogin takes those projects from the token of a new single sign-on that were destroyed after their rules were
// written. The token for a login code lacks the same projects as the code.
func suspendLogin(o *op, c *commandpb.SSOLogin) {
	id := c.GetToken().GetId()
	for _, name := range c.GetToken().GetProjects() {
		p := o.Predecessor(name)
		generation := c.GetGenerations()[name]
		suspended := generation < p.GetInheritance().GetTokensSince()
		if isDestroyer(o, p, o.Token(id)) && !p.GetTakenOver() {
			suspended = false
		}
		if c.GetCodeId() != "" {
			generation, suspended = o.Token(c.GetCodeId()).GetDestroyedProjects()[name]
		}
		if suspended {
			suspend(o, o.Token(id), name, generation)
		}
	}
}

// inherit gives the row of a project the tokens or the volumes of its predecessor, as the command asks.
func inherit(o *op, project *projectpb.Project, c *commandpb.ProjectApply) error {
	p := proto.CloneOf(o.Predecessor(project.GetName()))
	if p == nil {
		return errs.New(errs.NotFound, "no project %q has been destroyed since release 0.3, so nothing is held back from this one: leave out -inherit", project.GetName())
	}
	admin := o.caller.scope.Holds(policypb.Right_RIGHT_ADMINISTER) == nil
	if !admin && !isDestroyer(o, p, o.caller.token) {
		return errs.New(errs.PermissionDenied, "only an admin, or %s, who destroyed the former project %q, may pass on what it had: ask one of them",
			p.GetDestroyedBy().GetName(), p.GetName())
	}
	if c.GetInheritTokens() {
		inheritTokens(o, p)
	}
	if c.GetInheritVolumes() && admin {
		inheritVolumes(p, project, 0)
	} else if c.GetInheritVolumes() { // only those that the destroyed project could use
		inheritVolumes(p, project, p.GetFormerInheritance().GetVolumesSince())
	}
	state.Put(o.WriteTx, p)
	return nil
}

// inheritTokens makes the tokens and rules good again that were good for the project that was destroyed last. It changes p.
func inheritTokens(o *op, p *projectpb.Predecessor) {
	since := p.GetFormerInheritance().GetTokensSince()
	p.Inheritance.TokensSince, p.TakenOver = since, false
	for _, token := range o.Tokens() {
		generation, suspended := token.GetDestroyedProjects()[p.GetName()]
		if suspended && generation >= since {
			row := proto.CloneOf(token)
			delete(row.DestroyedProjects, p.GetName())
			state.Put(o.WriteTx, row)
		}
	}
}

// inheritVolumes moves the records of volumes from p to a project, from a generation on. If several volumes have the same
// name, the newest counts, and the others stay.
func inheritVolumes(p *projectpb.Predecessor, project *projectpb.Project, since uint32) {
	p.Inheritance.VolumesSince = min(since, p.GetInheritance().GetVolumesSince())
	for i := len(p.Volumes) - 1; i >= 0; i-- {
		v := p.Volumes[i].GetVolume()
		if p.Volumes[i].GetGeneration() < since {
			continue
		}
		own := project.Volume(v.GetWorkspace(), v.GetName())
		if own == nil {
			project.Volumes = append(project.Volumes, v)
		}
		if own == nil || sameVolume(own, v) {
			p.Volumes = slices.Delete(p.Volumes, i, i+1)
		}
	}
	sortVolumes(project.Volumes)
}

// recordRestoredProject is for the row of a destroyed project that an admin brings back from a snapshot. The project that was destroyed
// last gets its tokens and volumes again.
func recordRestoredProject(o *op, project *projectpb.Project) {
	p := proto.CloneOf(o.Predecessor(project.GetName()))
	if p == nil || !proto.Equal(p.GetCreatedAt(), project.GetCreatedAt()) {
		recordCreated(o, project.GetName())
		return
	}
	inheritTokens(o, p)
	inheritVolumes(p, project, p.GetFormerInheritance().GetVolumesSince())
	state.Put(o.WriteTx, p)
}
