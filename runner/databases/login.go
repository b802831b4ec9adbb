package databases

import (
	"context"
	"errors"
	"fmt"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/projectfile"
)

// minHidden is the length of the shortest password from a project file that is hidden in the output of jobs without
// being sensitive. Shorter ones are often words, such as "postgres", without which the output would make no sense.
const minHidden = 12

// Hideable returns the password of apps, or "" if it is not to be hidden in the output of jobs.
func Hideable(password string) string {
	if len(password) < minHidden {
		return ""
	}
	return password
}

// sameAccount reports whether apps log in to two databases under the same names, and with the same rights.
func sameAccount(a, b *databasepb.Spec) bool {
	first, second := a.GetLogin(), b.GetLogin()
	sameNames := first.GetUser() == second.GetUser() && first.GetDatabase() == second.GetDatabase()
	return sameNames && first.GetSuperuser() == second.GetSuperuser()
}

// setLogin puts the password of a block among the database's secrets. A block without one leaves the password as it is.
// Old is the recorded spec, or nil for a new database.
func (t *target) setLogin(block *projectfile.Database, old *databasepb.Spec) error {
	if old != nil && !sameAccount(old, t.db.GetSpec()) {
		return errs.New(errs.Conflict, "its user, database and superuser cannot change, because apps would not find "+
			`their data: undo the change, or add a block with another name and use "waypoint database import"`)
	}
	body := t.engine.NewBody()
	if err := block.Use.Decode(body, nil); err != nil {
		return err
	}
	if given, ok := body.(database.WithPassword); ok && given.AppPassword() != nil {
		t.secrets.Password = *given.AppPassword()
	}
	return nil
}

// applyPassword makes the primary accept the password from the project file. Each job does that, because an earlier
// job may have ended after it had recorded a new password. Only a job that has changed the password insists.
func (t *target) applyPassword(ctx context.Context, status *databasepb.Status, isChanged bool) error {
	if !t.db.GetSpec().GetLogin().GetGivenPassword() {
		return nil
	}
	err := t.setPassword(ctx, status)
	if t.postponed && t.engine.Traits().PasswordNeedsRestart {
		err = errors.Join(err, errors.New("the members must restart for that"))
	}
	switch {
	case err != nil && isChanged:
		return fmt.Errorf(`set its new password: %w; repeat "waypoint up" when all members run`, err)
	case err != nil:
		t.printf("Warning: cannot make sure that it has the password of its block: %v", err)
	case isChanged:
		t.printf("it has a new password, which running apps lack until they are deployed again")
	}
	return ctx.Err()
}

// forward makes a database in its machine's network reachable by its name, if its block says how apps log in. Such apps
// do not read the database's URL, but have its name and the engine's usual port in their own settings.
func (t *target) forward(ctx context.Context) error {
	spec := t.db.GetSpec()
	hostPort := int(spec.GetPlacement().GetHostPort())
	switch {
	case spec.GetLogin() == nil:
		return nil
	case hostPort == 0:
		return containers.StopForwarding(ctx, t.containers())
	}
	if err := t.admit(); err != nil {
		return err
	}
	return containers.Forward(ctx, t.containers(), spec.GetImage(), t.engine.Traits().Port, hostPort)
}
