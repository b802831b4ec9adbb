package data

import (
	"context"
	"fmt"

	"waypoint/api/jobpb"
	"waypoint/runner/databases"
)

// RunDatabaseJob destroys, replaces, upgrades, repairs or restores one database, as the job's spec says.
func RunDatabaseJob(ctx context.Context, j Job) error {
	work := j.Spec.GetDatabase()
	name := work.GetName()
	switch j.Spec.GetOperation() {
	case jobpb.Operation_OPERATION_DATABASE_DESTROY:
		return j.Stage("destroy", name, func() (string, error) { return Databases(j).Destroy(ctx, name, work.GetForce()) })
	case jobpb.Operation_OPERATION_DATABASE_REPLACE:
		return j.Stage("replace", name, func() (string, error) { return Databases(j).Replace(ctx, work) })
	case jobpb.Operation_OPERATION_DATABASE_UPGRADE:
		return upgrade(ctx, j, &databases.Upgrade{Job: Databases(j), Name: name, Image: work.GetImage()})
	case jobpb.Operation_OPERATION_DATABASE_REPAIR:
		if to := work.GetMoveTo(); to != "" {
			return j.Stage("move", name, func() (string, error) { return Databases(j).Move(ctx, name, to) })
		}
		return j.Stage("repair", name, func() (string, error) { return Databases(j).Repair(ctx, name, work.GetForce()) })
	}
	return j.Stage("restore", work.GetAs(), func() (string, error) {
		status, err := Databases(j).Restore(ctx, work)
		return status.GetSummary(), err
	})
}

// upgrade takes a database to a newer major version, or settles an upgrade whose job has ended early. Its frame keeps
// the clients out, instead of stopping the apps.
func upgrade(ctx context.Context, j Job, u *databases.Upgrade) error {
	if j.Spec.GetLost() != nil {
		return j.Stage("settle", u.Name, func() (string, error) { return u.Settle(ctx) })
	}
	item := Item{
		Swap:         u,
		Title:        "database " + u.Name,
		FetchStage:   Stage{"prepare", u.Name},
		InstallStage: Stage{"replace", u.Name},
	}
	isCopied := false
	driver := Driver{Items: []Item{item}, RunStage: j.Stage, Warn: j.warn}
	err := driver.Run(ctx, func(ctx context.Context, install func(context.Context) error) error {
		if err := j.Stage("copy", u.Name, func() (string, error) { return u.Copy(ctx) }); err != nil {
			return err
		}
		isCopied = true
		return install(ctx)
	})
	if err != nil && !isCopied {
		return fmt.Errorf("%w; the database stays as it was", err)
	}
	return err
}
