package databases

import (
	"context"
	"slices"

	"waypoint/errs"
	"waypoint/runner/databases/containers"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// Former is what the cluster knows of the things whose place a new database may take.
type Former struct {
	Apps    []string        // the apps of the project
	Volumes []plugin.Volume // the volumes of the workspace, with those of destroyed projects of the same name
}

// CheckFormer refuses to create a database while an app has its name. Unless that is allowed, it also refuses to create
// a database in the place of a container that has data. It changes nothing.
func (j *Job) CheckFormer(ctx context.Context, block *projectfile.Database, former Former, allowed bool) error {
	existing, err := j.Find(ctx, block.Name)
	if err != nil || existing != nil {
		return err
	}
	if slices.Contains(former.Apps, block.Name) {
		return errs.New(errs.AlreadyExists, "database %[1]s has the name of an app of the project. "+
			`Give the database another name, or dump the app's data and run "waypoint destroy -app=%[1]s" and `+
			`"waypoint project destroy %[2]s -app=%[1]s", which keep its volumes`, block.Name, j.Project)
	}
	place, err := j.findFormerData(ctx, block, former.Volumes)
	switch {
	case err != nil || place == "":
		return err
	case allowed:
		j.printf("database %s starts empty, and the former data stays in %s", block.Name, place)
		return nil
	}
	return errs.New(errs.Conflict, "database %[1]s would start empty, but %[2]s has its former data. "+
		`To keep that data, dump it, add -switch-database, and then run "waypoint database import -replace %[1]s". `+
		"To go on without it, just add -switch-database", block.Name, place)
}

// findFormerData names a place with data that the block's database is to take over, or returns "".
func (j *Job) findFormerData(ctx context.Context, block *projectfile.Database, known []plugin.Volume) (string, error) {
	for _, v := range known {
		if slices.Contains(block.FormerVolumes, v.Name) && !v.Missing {
			return "volume " + v.Source + " on " + v.Host, nil
		}
	}
	// Docker Compose has no workspaces.
	if len(block.FormerVolumes) == 0 || j.Workspace != projectfile.DefaultWorkspace {
		return "", nil
	}
	return containers.FindComposeData(ctx, j.Project, block.Name, block.FormerVolumes)
}
