package fsm

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

// This file keeps the values of variables with "generate". Jobs decide which value a secret gets. The state machine
// only lets the first of several jobs win, and keeps earlier values, because data or backups may still need them.

const (
	// maxSecretValues is how many values a secret keeps: its first value, and the newest ones.
	maxSecretValues = 10
	// maxSecretBytes limits the secrets of a workspace, so that they fit into one answer.
	maxSecretBytes = 512 << 10
)

// aboutSecretsUpdate lets the job of one app update secrets, because it evaluates all variables of the project file.
func aboutSecretsUpdate(o *op, c *commandpb.SecretsUpdate) ([]subject, error) {
	object := access.Object{Project: c.GetProject(), App: o.caller.job.GetSpec().GetApp(), Workspace: c.GetWorkspace()}
	return changes(object), nil
}

func aboutSecretsChange(_ *op, c *commandpb.SecretsChange) ([]subject, error) {
	return changes(access.Object{Project: c.GetRequest().GetProject(), Workspace: c.GetRequest().GetWorkspace()}), nil
}

// secretsUpdate gives secrets their next values, if none of them has changed since the caller read it.
func secretsUpdate(o *op, c *commandpb.SecretsUpdate) (*commandpb.Result, error) {
	if err := o.checkApp(c.GetProject(), ""); err != nil {
		return nil, err
	}
	for _, update := range c.GetUpdates() {
		if update.GetName() == "" || len(update.GetSealed()) == 0 {
			return nil, errs.New(errs.Invalid, "a secret needs a name and a value")
		}
		row := o.secretToChange(c.GetProject(), c.GetWorkspace(), update.GetName())
		if row.GetVersion() != update.GetIfVersion() {
			return nil, errs.New(errs.Conflict, "secret %q has changed in the meantime", update.GetName())
		}
		row.Values = append(row.Values, &projectpb.SecretValue{
			Number:    row.Current().GetNumber() + 1,
			Recipe:    update.GetRecipe(),
			Sealed:    update.GetSealed(),
			CreatedAt: o.now,
		})
		if len(row.Values) > maxSecretValues {
			row.Values = slices.Delete(row.Values, 1, 2)
		}
		row.Renew = false
		putGeneratedSecret(o, row)
	}
	return done(), checkSecretBytes(o, c.GetProject(), c.GetWorkspace())
}

// secretsChange renews, deletes or renames secrets for a user.
func secretsChange(o *op, c *commandpb.SecretsChange) (*commandpb.Result, error) {
	request := c.GetRequest()
	if err := o.checkApp(request.GetProject(), ""); err != nil {
		return nil, err
	}
	for _, name := range request.GetNames() {
		row := o.secretToChange(request.GetProject(), request.GetWorkspace(), name)
		switch {
		case request.GetRenew():
			row.Renew = true
			putGeneratedSecret(o, row)
		case row.GetVersion() == 0:
			return nil, errs.New(errs.NotFound, `workspace %q has no secret %q: see "waypoint secret list"`,
				request.GetWorkspace(), name)
		case request.GetDelete():
			state.Delete(o.WriteTx, row)
		default:
			if err := renameSecret(o, row, request.GetRenameTo()); err != nil {
				return nil, err
			}
		}
	}
	if request.GetDelete() {
		return done(), nil
	}
	return done(), checkSecretBytes(o, request.GetProject(), request.GetWorkspace())
}

func renameSecret(o *op, old *projectpb.GeneratedSecret, name string) error {
	if name == "" {
		return errs.New(errs.Invalid, "the secret needs a new name")
	}
	row := o.secretToChange(old.GetProject(), old.GetWorkspace(), name)
	if name == old.GetName() || row.Current() != nil {
		return errs.New(errs.AlreadyExists,
			`secret %q exists: choose another name, or remove it with "waypoint secret delete"`, name)
	}
	state.Delete(o.WriteTx, old)
	row.Values = old.GetValues()
	row.Renew = old.GetRenew()
	putGeneratedSecret(o, row)
	return nil
}

// secretToChange returns a copy of a secret of the project, or a new secret with version 0.
func (o *op) secretToChange(project, workspace, name string) *projectpb.GeneratedSecret {
	own, _ := o.GeneratedSecrets(project, workspace)
	if row := projectpb.SecretNamed(own, name); row != nil {
		return proto.CloneOf(row)
	}
	generation := o.Predecessor(project).NextGeneration()
	return &projectpb.GeneratedSecret{Project: project, Workspace: workspace, Name: name, Generation: generation}
}

func putGeneratedSecret(o *op, row *projectpb.GeneratedSecret) {
	row.Version++
	state.Put(o.WriteTx, row)
}

func checkSecretBytes(o *op, project, workspace string) error {
	own, _ := o.GeneratedSecrets(project, workspace)
	size := 0
	for _, row := range own {
		size += proto.Size(row)
	}
	if size > maxSecretBytes {
		return errs.New(errs.Exhausted, "the secrets of workspace %q would have %d bytes and may have at most %d: "+
			`remove some with "waypoint secret delete"`, workspace, size, maxSecretBytes)
	}
	return nil
}

// dropOutdatedSecrets is called when a project has been destroyed. The secrets that it could use stay for a successor.
// Those of still older projects stay only while such a project has left volumes in their workspace.
func dropOutdatedSecrets(o *op, p *projectpb.Predecessor) {
	for _, row := range o.GeneratedSecretsEver(p.GetName()) {
		hasVolumes := slices.ContainsFunc(p.GetVolumes(), func(left *projectpb.LeftVolume) bool {
			return left.GetVolume().GetWorkspace() == row.GetWorkspace() && left.GetGeneration() >= row.GetGeneration()
		})
		if row.GetGeneration() < p.GetFormerInheritance().GetVolumesSince() && !hasVolumes {
			state.Delete(o.WriteTx, row)
		}
	}
}

// generatedSecrets brings back the secrets that have been deleted. The others keep their values, because a snapshot
// does not set back the data that these protect.
func (p *RestorePlan) generatedSecrets() {
	for _, project := range p.then.Projects() {
		existing := p.now.GeneratedSecretsEver(project.GetName())
		for _, saved := range p.then.GeneratedSecretsEver(project.GetName()) {
			exists := slices.ContainsFunc(existing, func(row *projectpb.GeneratedSecret) bool {
				sameName := row.GetWorkspace() == saved.GetWorkspace() && row.GetName() == saved.GetName()
				return sameName && row.GetGeneration() == saved.GetGeneration()
			})
			if !exists {
				app := &apppb.Ref{Project: saved.GetProject(), Workspace: saved.GetWorkspace()}
				part := &commandpb.Restore{GeneratedSecrets: []*projectpb.GeneratedSecret{saved}}
				p.add(added, "secret", saved.GetName(), app, part)
			}
		}
	}
}
