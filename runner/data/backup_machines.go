package data

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/backuppb"
	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/runner/volumes"
)

// backUpOnMachines takes a checkpoint that the machines keep. A backup that a user has asked for needs all volumes and
// databases, and one before a restore only the volume that is restored. A scheduled one keeps what it can.
func backUpOnMachines(ctx context.Context, j Job) error {
	work := j.Spec.GetBackup()
	isForRestore := work.GetReason() == backuppb.Reason_REASON_RESTORE
	target, _, _ := strings.Cut(work.GetTarget(), ":")
	archives := Databases(j).Archives()
	if !isForRestore {
		if err := archives.AwaitBaseBackups(ctx); err != nil {
			j.warn(err) // Secure refuses a database that still lacks its backup.
		}
	}
	c, err := TakeCheckpoint(ctx, j.Job)
	if err != nil {
		return err
	}
	return j.Stage("keep", "", func() (string, error) {
		if failure := c.Volume(target).GetFailure(); failure != "" {
			return "", errs.New(errs.Conflict, "%s", failure)
		}
		err := FirstFailure(c)
		if err == nil && !isForRestore {
			err = archives.Secure(ctx, c)
		}
		if err != nil && work.GetReason() == backuppb.Reason_REASON_REQUEST {
			return "", err
		}
		if err != nil {
			j.warn(fmt.Errorf("the backup is incomplete: %w", err))
		}
		j.warnOfLeftOut(c)
		return fmt.Sprintf("backup %s of %s, on the machines", c.GetId(), volumes.TimeText(c.GetTakenAt().AsTime())), nil
	})
}

// FirstFailure returns why a checkpoint lacks a volume or a database, or nil.
func FirstFailure(c *checkpointpb.Checkpoint) error {
	for _, v := range c.GetVolumes() {
		if v.GetFailure() != "" {
			return errs.New(errs.Conflict, "volume %s: %s", v.GetName(), v.GetFailure())
		}
	}
	for _, db := range c.GetDatabases() {
		if db.GetFailure() != "" {
			return errs.New(errs.Conflict, "database %s: %s", db.GetName(), db.GetFailure())
		}
	}
	return nil
}

// warnOfLeftOut names the data of which the machines keep no backups.
func (j Job) warnOfLeftOut(c *checkpointpb.Checkpoint) {
	for _, v := range c.GetVolumes() {
		if v.GetId() == "" && v.GetFailure() == "" {
			j.Printf("left out: volume %s (it is a plain volume)\n", v.GetName())
		}
	}
	for _, db := range c.GetDatabases() {
		if db.GetLsn() == "" && db.GetFailure() == "" && !db.GetRecord().GetSpec().GetCache() {
			j.Printf("left out: database %s (Redis has only backups of its own)\n", db.GetName())
		}
	}
}
