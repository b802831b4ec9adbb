package databases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/job"
)

// Archives makes sure that the backups of a workspace's databases reach a checkpoint.
type Archives struct{ job *Job }

// Archives returns the archives of the databases in the job's workspace.
func (j *Job) Archives() Archives { return Archives{job: j} }

const (
	// baseBackupLimit is how long a job waits for a backup. The next job goes on waiting for a large one.
	baseBackupLimit = 15 * time.Minute
	// maxComplaint is how many bytes of a member's error are quoted.
	maxComplaint = 500
)

// Exist reports whether the workspace has any database.
func (a Archives) Exist(ctx context.Context) (bool, error) {
	list, err := a.job.list(ctx)
	return len(list) > 0, err
}

// AwaitBaseBackups waits until each database has a backup from which its archive leads to the present. The servers make
// one by themselves for a new database or bucket, after a failover, and after a failure.
func (a Archives) AwaitBaseBackups(ctx context.Context) error {
	list, err := a.job.list(ctx)
	if err != nil {
		return err
	}
	var failures []error
	for _, status := range list {
		if db := status.GetDatabase(); db.GetSpec().GetLeftOut() || db.GetKeptFor() != "" || db.GetSpec().GetDisposable() {
			continue
		}
		if err := a.awaitBaseBackup(ctx, status); err != nil {
			failures = append(failures, fmt.Errorf("database %s: %w", status.GetDatabase().Name(), err))
		}
	}
	return errors.Join(failures...)
}

func (a Archives) awaitBaseBackup(ctx context.Context, status *databasepb.Status) error {
	name := status.GetDatabase().Name()
	knownFailure := status.GetDatabase().GetBackups().GetStatus().GetBackupFailure().GetAt().AsTime()
	if !lacksBaseBackup(status) {
		return nil
	}
	a.job.printf("waiting for a backup of database %s", name)
	return job.Await(ctx, baseBackupLimit, func() (string, error) {
		status, err := a.job.Find(ctx, name)
		failure := status.GetDatabase().GetBackups().GetStatus().UnresolvedFailure()
		switch {
		case err != nil || !lacksBaseBackup(status):
			return "", err
		case failure.GetAt().AsTime().After(knownFailure):
			return "", errs.New(errs.Unavailable, "its backup has failed: %s", failure.GetError())
		case status.With(databasepb.Role_ROLE_PRIMARY) == nil:
			return "", errs.New(errs.Unavailable, "%s", status.GetSummary())
		}
		return `its backup (see "waypoint database status")`, nil
	})
}

func lacksBaseBackup(status *databasepb.Status) bool {
	db := status.GetDatabase()
	return db.GetState() == databasepb.State_STATE_READY && !db.GetBackups().IsUnbroken(status)
}

// Archive returns a message for users once the backups of a database have all that it had at a checkpoint. It notes the
// size of the data in taken.
func (a Archives) Archive(ctx context.Context, taken *checkpointpb.Database) (string, error) {
	record := taken.GetRecord()
	if record.GetSpec().GetLeftOut() {
		return "left out", nil
	}
	if taken.GetFailure() != "" {
		return "", errs.New(errs.Conflict, "%s", taken.GetFailure())
	}
	if failure := record.GetBackups().GetStatus().UnresolvedFailure(); failure != nil {
		return "", errs.New(errs.Unavailable, "its backup has failed: %s", failure.GetError())
	}
	status, err := a.job.Find(ctx, taken.GetName())
	if err != nil {
		return "", err
	}
	primary := status.With(databasepb.Role_ROLE_PRIMARY).GetInstanceId()
	if status.GetDatabase().GetId() != record.GetId() || primary == "" || !record.GetBackups().IsUnbroken(status) {
		return "", errs.New(errs.Conflict, "the backups of its present primary do not reach up to this moment yet: try again")
	}
	t := &target{Job: a.job, db: record}
	if err := a.flush(ctx, status); err != nil {
		return "", err
	}
	taken.Bytes = t.dataSize(ctx, primary)
	return amount.Bytes(taken.GetBytes()) + " in " + record.GetSpec().Location(), nil
}

// CheckReversible refuses a PostgreSQL database that could not go back to a checkpoint which is taken now. It waits for a
// backup that is due.
func (a Archives) CheckReversible(ctx context.Context) error {
	list, err := a.job.list(ctx)
	for _, status := range list {
		db := status.GetDatabase()
		if isCacheInUse(db) && status.With(databasepb.Role_ROLE_PRIMARY) == nil {
			return errs.New(errs.Unavailable, "the cache %s could not be flushed: %s", db.Name(), status.GetSummary())
		}
		if db.GetState() != databasepb.State_STATE_READY || db.IsFormer() || engines.TraitsOf(db).Snapshots {
			continue
		}
		if err := a.checkReversible(ctx, status); err != nil {
			return fmt.Errorf("database %s could not go back: %w", db.Name(), err)
		}
	}
	return err
}

func (a Archives) checkReversible(ctx context.Context, status *databasepb.Status) error {
	t, err := a.job.open(ctx, status.GetDatabase().Name())
	switch {
	case err != nil:
		return err
	case t.db.GetSpec().GetDisposable():
		return errs.New(errs.Conflict, "a fork or a preview has no backups")
	case t.db.GetRename().GetPending():
		return errs.New(errs.Conflict, "%s", status.GetSummary())
	}
	if err := t.checkReach(); err != nil {
		return err
	}
	if err := a.awaitBaseBackup(ctx, status); err != nil {
		return err
	}
	// This finds a broken archive, and leaves little to copy while visitors wait.
	return a.secure(ctx, t.db.Name(), 0)
}

// Secure returns when the archives of all PostgreSQL databases reach a checkpoint, and survive the loss of a machine.
func (a Archives) Secure(ctx context.Context, c *checkpointpb.Checkpoint) error {
	for _, saved := range c.GetDatabases() {
		record := saved.GetRecord()
		if saved.GetLsn() == "" || record.IsFormer() || record.GetSpec().GetDisposable() {
			continue
		}
		if err := a.secure(ctx, saved.GetName(), saved.GetTimeline()); err != nil {
			return fmt.Errorf("database %s: %w", saved.GetName(), err)
		}
	}
	return nil
}

// secure archives all changes of a database. Its primary must still be on a timeline, unless that is 0.
func (a Archives) secure(ctx context.Context, name string, timeline uint64) error {
	status, err := a.job.Find(ctx, name)
	if err != nil {
		return err
	}
	t := &target{Job: a.job, db: status.GetDatabase()}
	failedOver := timeline != 0 && status.With(databasepb.Role_ROLE_PRIMARY).GetTimeline() != timeline
	if failedOver || !t.db.GetBackups().IsUnbroken(status) {
		return errs.New(errs.Conflict, `it has no backup since its last failure or failover: see "waypoint database status"`)
	}
	if err := a.flush(ctx, status); err != nil || t.db.GetSpec().Location() != "" {
		return err
	}
	return t.mirror(ctx, status)
}

// flush waits until the archive has all changes. The second action notices those that were dropped while the store was
// away.
func (a Archives) flush(ctx context.Context, status *databasepb.Status) error {
	for _, action := range []string{database.ActionFlush, database.ActionArchiving} {
		if err := a.job.demand(ctx, status, action); err != nil {
			return fmt.Errorf("archive its newest changes: %w", err)
		}
	}
	return nil
}

// mirror lets each replica that serves copy the backups on the primary's machine.
func (t *target) mirror(ctx context.Context, status *databasepb.Status) error {
	members := serving(status)
	if len(members) < min(2, len(status.GetMembers())) {
		return errs.New(errs.Unavailable, "no replica can copy its backups: %s", status.GetSummary())
	}
	for _, m := range members {
		if m.GetRole() == databasepb.Role_ROLE_PRIMARY {
			continue
		}
		err := t.execIn(ctx, m.GetInstanceId(), database.Command(database.ActionMirror), nil, t.Output, t.Output)
		if err != nil {
			return fmt.Errorf("copy its backups to %s: %w", m.GetMember().GetHost(), err)
		}
	}
	return nil
}

// dataSize returns how many bytes the data of a member takes, without WAL and restore tests. It is 0 if that is not known.
func (t *target) dataSize(ctx context.Context, instanceID string) uint64 {
	argv := []string{"du", "--summarize", "--block-size=1", "--exclude=pg_wal", "--exclude=test", database.DataDir}
	var out strings.Builder
	// If a file is deleted in the meantime, du fails, but it still prints the sum.
	_ = t.execIn(ctx, instanceID, argv, nil, &out, io.Discard)
	sum, _, _ := strings.Cut(out.String(), "\t")
	size, _ := strconv.ParseUint(sum, 10, 64)
	return size
}
