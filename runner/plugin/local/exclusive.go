package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// appKey identifies an app in a workspace.
func appKey(app plugin.App) string { return app.Project + "/" + app.Name + "/" + app.Workspace }

// adopt adds its app to the record of the serving deployment, if release 0.1 has written that.
func (p *Platform) adopt(app plugin.App, serving plugin.Serving) error {
	if serving.ID == "" {
		return nil
	}
	rec, err := loadRecord(p.dir(serving.ID))
	if err != nil || rec.Launch == nil || rec.App != "" {
		return nil // it may be on another machine
	}
	rec.App, rec.Sequence = appKey(app), serving.Sequence
	return rec.save(p.dir(serving.ID))
}

// replace starts the missing instances of a deployment, after it has stopped the app's other ones with the same
// fixed port. It reports whether there were any. If the start fails, they run again.
func (p *Platform) replace(ctx context.Context, id string, rec *record, output io.Writer) (replaced bool, err error) {
	others, err := p.rivals(id, rec)
	if err != nil {
		return false, err
	}
	for otherID, other := range others {
		fmt.Fprintf(output, "stop v%d before v%d starts: both use port %s\n", other.Sequence, rec.Sequence, rec.Launch.port())
		err = errors.Join(err, p.suspend(ctx, otherID, other, output))
	}
	if err == nil {
		err = p.startMissing(ctx, id, rec, output)
	}
	if err == nil {
		return len(others) > 0, nil
	}
	for otherID, other := range others {
		err = errors.Join(err, p.startMissing(context.WithoutCancel(ctx), otherID, other, output))
	}
	return false, err
}

// rivals returns, by their IDs, the app's other deployments that run and have the same fixed port.
func (p *Platform) rivals(id string, rec *record) (map[string]*record, error) {
	port := rec.Launch.port()
	if port == "" || rec.App == "" {
		return nil, nil
	}
	boot, err := bootID()
	if err != nil {
		return nil, errs.New(errs.Internal, "read this machine's boot ID: %w", err)
	}
	dirs, err := os.ReadDir(p.config.StateDir)
	if err != nil {
		return nil, errs.New(errs.Internal, "list the deployments on this machine: %w", err)
	}
	found := map[string]*record{}
	for _, dir := range dirs {
		other, err := loadRecord(p.dir(dir.Name()))
		if err != nil || dir.Name() == id || other.App != rec.App || other.Launch == nil {
			continue
		}
		if other.Launch.port() == port && len(other.missing(boot)) < len(other.Processes) {
			found[dir.Name()] = other
		}
	}
	return found, nil
}
