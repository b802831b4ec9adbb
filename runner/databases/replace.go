package databases

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"strconv"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// Replace puts a database in the place of another one, and returns a message for users. The successor gets the name,
// the address and the password that all deployments of the apps have. The former database runs on under another name.
//
// The cluster records the replacement in one step, before any container changes. A job that finds the replacement
// recorded does what is left.
func (j *Job) Replace(ctx context.Context, work *jobpb.DatabaseWork) (string, error) {
	t, err := j.open(ctx, work.GetName())
	if err != nil {
		return "", err
	}
	with, err := j.Find(ctx, work.GetWith())
	if err != nil {
		return "", err
	}
	repeated := with == nil && t.db.GetRename().GetPreviousName() == work.GetWith()
	formerIsStranded := !repeated && t.isStranded()
	if repeated {
		j.printf("%s has become %s already", work.GetWith(), work.GetName())
	} else if err := t.recordReplacement(ctx, work); err != nil {
		return "", err
	}
	if t, err = j.open(ctx, work.GetName()); err != nil {
		return "", err
	}
	former, err := j.findByID(ctx, t.db.GetRename().GetPartnerId())
	if err != nil {
		return "", err
	}
	status, err := t.startRenamed(ctx)
	if err != nil {
		advice := "repeat the command to finish"
		if former != nil {
			advice += fmt.Sprintf(`, or go back with "waypoint database replace %s -with=%s"`, work.GetName(), former.Name())
		}
		return "", fmt.Errorf("%w; no data is lost: %s", err, advice)
	}
	switch {
	case former == nil || !former.GetRename().GetPending():
	case formerIsStranded:
		j.printf("%s keeps its data, but stays stopped: it had no primary, and most of its machines are down; "+
			"if they return, repeat the command to start it", former.Name())
	default:
		j.startFormer(ctx, former.Name())
	}
	return status.GetSummary(), ctx.Err()
}

// keptIn ends a sentence about the data of a database that has been replaced.
func keptIn(former *databasepb.Database) string {
	if former.GetKeptFor() != "" {
		return fmt.Sprintf("is in the database %s, which ends with backup %s", former.Name(), former.GetKeptFor())
	}
	return fmt.Sprintf(`is in the database %s, until "waypoint database destroy %[1]s"`, former.Name())
}

// isStranded reports whether the database has no primary, and has lost its only machine, or all but one of several.
// Restarting the last member does not make it a primary, so a job would wait for it until stallLimit.
func (t *target) isStranded() bool {
	placement := t.db.GetSpec().GetPlacement()
	if t.hadPrimary || len(placement.GetMembers()) == 1 && len(t.withoutLost(placement).GetMembers()) == 1 {
		return false
	}
	up := 0
	for _, m := range placement.GetMembers() {
		if machine, found := t.machineOf(m, placement); found && machine.Ready {
			up++
		}
	}
	return up <= 1
}

// recordReplacement checks that the database can be replaced, and records the replacement.
func (t *target) recordReplacement(ctx context.Context, work *jobpb.DatabaseWork) error {
	successor, err := t.open(ctx, work.GetWith())
	if err != nil {
		return err
	}
	if err := t.checkReplacement(ctx, successor, work.GetForce()); err != nil {
		return err
	}
	formerName, err := t.chooseFormerName(ctx, work.GetAs())
	if err != nil {
		return err
	}
	if err := successor.moveToSwarm(ctx); err != nil {
		return fmt.Errorf("move %s to the swarm: %w", successor.db.Name(), err)
	}
	_, err = t.api().ReplaceDatabase(ctx, &databasepb.ReplaceDatabaseRequest{
		Fence:          t.Fence,
		Id:             t.db.GetId(),
		WithId:         successor.db.GetId(),
		FormerName:     formerName,
		FormerPassword: rand.Text(),
	})
	if err != nil {
		return err
	}
	t.printf("%s becomes %s, and %s becomes %[1]s", t.db.Name(), formerName, successor.db.Name())
	oldImage := t.db.GetSpec().GetBaseImage()
	newImage := successor.db.GetSpec().GetBaseImage()
	if oldImage != newImage {
		t.printf(`%s has the image %s now, not %s: change its block before the next "waypoint up"`,
			t.db.Name(), newImage, oldImage)
	}
	if !t.db.GetSpec().GetPlacement().SharesNetwork(successor.db.GetSpec().GetPlacement()) {
		t.printf("%s is in another network than before: apps reach it after \"waypoint up\"", t.db.Name())
	}
	return nil
}

// checkReplacement refuses what would leave apps without a database. The cluster checks the rest.
func (t *target) checkReplacement(ctx context.Context, successor *target, force bool) error {
	name := t.db.Name()
	with := successor.db.Name()
	if name == with {
		return errs.New(errs.Invalid, "a database cannot replace itself: name a restored copy with -with")
	}
	if !sameAccount(t.db.GetSpec(), successor.db.GetSpec()) {
		return errs.New(errs.Conflict, "%s has another user, database or superuser than %s, so the apps could not "+
			"log in: create it with the same attributes", with, name)
	}
	if err := successor.checkReach(); err != nil {
		return fmt.Errorf("database %s: %w", with, err)
	}
	if t.wasRunning && !t.isHere() {
		return errs.New(errs.Conflict, "%s runs on another host or in another network than this runner uses, "+
			"so its apps would not reach %s: "+
			"run \"waypoint up\" first if its machine has joined a swarm, or else stop it", name, with)
	}
	if force {
		return nil
	}
	works := t.hadPrimary && !t.db.GetRename().GetPending()
	if works && !successor.hadPrimary {
		return errs.New(errs.Unavailable, "%s has no primary, so apps would lose a database that works: "+
			`see "waypoint database status %[1]s", or add -force`, with)
	}
	users, err := t.usersOf(ctx, successor.db)
	if err == nil && len(users) > 0 {
		err = errs.New(errs.Conflict, "%s is in use by %s, which would lose it when it gets the name %s: "+
			`remove its block and run "waypoint up" first, or add -force`, with, strings.Join(users, ", "), name)
	}
	return err
}

// chooseFormerName returns the name under which a replaced database is kept: the given name, or else a free
// name such as "db-old".
func (t *target) chooseFormerName(ctx context.Context, given string) (string, error) {
	if given != "" {
		if !projectfile.ValidDatabaseName(given) {
			return "", errs.New(errs.Invalid, "the name %q %s", given, projectfile.DatabaseNameRule)
		}
		return given, nil
	}
	all, err := t.list(ctx)
	return freeName(t.db.Name(), all), err
}

// freeName returns a valid name, made from the name of a database, that no database in the list has.
func freeName(name string, list []*databasepb.Status) string {
	for n := 1; ; n++ {
		suffix := "-old"
		if n > 1 {
			suffix += strconv.Itoa(n)
		}
		free := name[:min(len(name), projectfile.MaxDatabaseName-len(suffix))] + suffix
		if withName(list, free) == nil {
			return free
		}
	}
}

// moveToSwarm does for a database without a block what Apply does after its engine has joined a swarm.
func (t *target) moveToSwarm(ctx context.Context) (err error) {
	if t.isHere() {
		return nil
	}
	spec := t.db.GetSpec()
	if spec.Placement, err = t.place(spec.GetPlacement(), t.membersToKeep()); err != nil {
		return err
	}
	if err := t.provideImage(ctx, false); err != nil {
		return err
	}
	if err := t.record(ctx, false); err != nil {
		return err
	}
	_, err = t.converge(ctx)
	return err
}

// openStarted is like open, but first starts a database that a restore has left stopped, if enough of its machines are up.
func openStarted(ctx context.Context, j *Job, name string) (*target, error) {
	t, err := j.open(ctx, name)
	if err != nil || !t.db.IsStopped() || t.db.GetState() != databasepb.State_STATE_READY || !t.isHere() || t.isStranded() {
		return t, err
	}
	if err := t.checkNotReplacing(ctx); err != nil {
		return t, nil // A restore or its revert is in charge of it.
	}
	if _, err := t.startRenamed(ctx); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	return j.open(ctx, name)
}

// startFormer starts a replaced database under its new name, unless only the backup before a restore needs it. That database
// may be damaged or lost, so a failure is only reported.
func (j *Job) startFormer(ctx context.Context, name string) {
	t, err := j.open(ctx, name)
	if err == nil && t.staysStopped() {
		j.printf(`%s is stopped until you need it, as with "waypoint database connect %[1]s"`, name)
		return
	}
	if err == nil && !t.isHere() {
		where := cmp.Or(t.db.GetSpec().GetPlacement().GetRunnerHost(), "its machines")
		j.printf("%s stays on %s, out of this runner's reach: do not let apps run there before it is destroyed",
			name, where)
		return
	}
	if err == nil {
		_, err = t.startRenamed(ctx)
	}
	if err != nil {
		j.printf("%s has its data, but does not run; repeat the command to try again: %v", name, err)
	}
}

// staysStopped reports whether only the backup before a restore needs the database. Servers before release 0.6 would
// report it as down.
func (t *target) staysStopped() bool { return t.db.IsStopped() && t.status.GetHealthy() }

// StopReplaced stops the members of the databases that restores have replaced. Visitors need not wait for that, because
// these databases have lost their proxies.
func StopReplaced(ctx context.Context, j *Job) error {
	list, err := j.list(ctx)
	for _, status := range list {
		if !status.GetDatabase().IsStopped() || !status.Running() {
			continue
		}
		t, err := j.open(ctx, status.GetDatabase().Name())
		if err == nil && t.staysStopped() {
			err = t.stop(ctx)
		}
		if err != nil {
			return fmt.Errorf("stop the replaced database %s: %w", status.GetDatabase().Name(), err)
		}
	}
	return err
}
