package databases

import (
	"context"
	"fmt"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// Refresh makes a database's image again from another build of its base image, and restarts the members one at a time.
// It refuses a build that has another format. It returns a message for users.
func Refresh(ctx context.Context, j *Job, name, digest string) (string, error) {
	t, err := j.open(ctx, name)
	if err != nil {
		return "", err
	}
	if err := t.checkReach(); err != nil {
		return "", err
	}
	spec := t.db.GetSpec()
	if t.db.GetRename().GetPending() || spec.GetPlacement().GetSwarm() != t.pool.Swarm {
		return "", errs.New(errs.Conflict, `it is being replaced, or has to move into the swarm: run "waypoint up" first`)
	}
	image, err := t.buildFrom(ctx, digest)
	if err != nil {
		return "", err
	}
	if spec.Image, err = t.shared(ctx, image); err != nil {
		return "", err
	}
	if err := t.record(ctx, false); err != nil {
		return "", err
	}
	status, err := t.converge(ctx)
	if err != nil {
		return "", err
	}
	if t.postponed {
		return "", errs.New(errs.Conflict, "not all members run the new build: repeat the update when all are up")
	}
	// The digest changes last, so that the database counts as outdated until all members run the build.
	t.db.Spec.BaseDigest = digest
	return status.GetSummary(), t.record(ctx, false)
}

// buildFrom returns a new image that can use the database's data. Only then does the base image's tag move in the
// engine, so that a later "up -force" there neither goes back nor meets another format.
func (t *target) buildFrom(ctx context.Context, digest string) (string, error) {
	e, err := engine.Connect(ctx)
	if err != nil {
		return "", err
	}
	defer e.Close()
	recipe := t.recipe()
	tag := recipe.Base
	recipe.Base = engine.WithDigest(tag, digest)
	base, err := e.Images.Find(ctx, recipe.Base, &plugin.Artifact{}, t.Output)
	if err != nil {
		return "", fmt.Errorf("get the newest build of %s: %w", tag, err)
	}
	image, format, err := t.containers().Build(ctx, recipe)
	if err != nil {
		return "", err
	}
	if err := t.checkFormat(format); err != nil {
		return "", err
	}
	return image, engine.Images{}.Tag(ctx, base.ID, tag)
}
