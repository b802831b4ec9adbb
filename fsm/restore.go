package fsm

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// restore sets objects back to what they were in a snapshot. Their versions go on: a
// condition on the version of what it replaces must not hold for what it brings back.
func restore(o *op, c *commandpb.Restore) (*commandpb.Result, error) {
	if o.caller.kind() != authpb.TokenKind_TOKEN_KIND_USER {
		return nil, errs.New(errs.PermissionDenied, "only users restore snapshots")
	}
	for _, saved := range c.GetProjects() {
		row := restored(saved, o.Project(saved.GetName()))
		if o.Project(saved.GetName()) == nil {
			recordRestoredProject(o, row)
		}
		row.Version++
		row.UpdatedAt = o.now
		state.Put(o.WriteTx, row)
	}
	if err := restoreHostnames(o, c); err != nil {
		return nil, err
	}
	if _, err := configSet(o, &commandpb.ConfigSet{Changes: c.GetVariables()}); err != nil {
		return nil, err
	}
	for _, row := range c.GetCertificates() {
		state.Put(o.WriteTx, row)
	}
	if err := restoreOperations(o, c); err != nil {
		return nil, err
	}
	return done(), nil
}

func restoreHostnames(o *op, c *commandpb.Restore) error {
	for _, name := range c.GetDeleteHostnames() {
		if row := o.Hostname(name); row != nil {
			state.Delete(o.WriteTx, row)
		}
	}
	if c.GetUrlSettings() != nil {
		state.Put(o.WriteTx, c.GetUrlSettings())
	}
	for _, row := range c.GetHostnames() {
		if err := o.checkRef(row.GetApp()); err != nil {
			return err
		}
		state.Put(o.WriteTx, row)
	}
	return checkDomains(o)
}

// restoreOperations brings back what was recorded for deleted projects.
func restoreOperations(o *op, c *commandpb.Restore) error {
	var apps []*apppb.Ref
	for _, row := range c.GetCounters() {
		apps = append(apps, row.GetApp())
		if o.Counters(row.GetApp()) == nil {
			state.Put(o.WriteTx, row)
		}
	}
	for _, row := range c.GetBuilds() {
		apps = append(apps, row.GetApp())
		state.Put(o.WriteTx, row)
	}
	for _, row := range c.GetArtifacts() {
		apps = append(apps, row.GetApp())
		state.Put(o.WriteTx, row)
	}
	for _, app := range apps {
		if err := o.checkRef(app); err != nil {
			return err
		}
	}
	return nil
}

// restored returns a project as it was saved, with what it has now and the snapshot cannot
// know: newer apps, and what polls of its repository have found. Now may be nil.
func restored(saved, now *projectpb.Project) *projectpb.Project {
	row := proto.CloneOf(saved)
	if now == nil {
		return row
	}
	row.Version, row.CreatedAt, row.UpdatedAt = now.GetVersion(), now.GetCreatedAt(), now.GetUpdatedAt()
	row.Volumes = now.GetVolumes() // where they are is no configuration
	row.Backups = now.GetBackups() // they come with deployments, and the store may have a newer password
	for _, app := range now.GetApps() {
		at := slices.IndexFunc(row.GetApps(), func(a *projectpb.App) bool { return a.GetName() == app.GetName() })
		if at < 0 {
			row.Apps = append(row.Apps, app)
		} else {
			row.Apps[at].CreatedAt = app.GetCreatedAt()
		}
	}
	slices.SortFunc(row.Apps, func(a, b *projectpb.App) int { return strings.Compare(a.GetName(), b.GetName()) })
	if was, is := row.GetSource(), now.GetSource(); was != nil && is != nil {
		was.Asked, was.Answered = is.GetAsked(), is.GetAnswered()
		if was.GetUrl() == is.GetUrl() {
			was.Problem, was.ProblemSince = is.GetProblem(), is.GetProblemSince()
			for i, b := range was.GetBranches() {
				if known := branchOf(is, b.GetWorkspace()); known != nil && known.GetRef() == b.GetRef() {
					was.Branches[i] = known
				}
			}
		}
	}
	return row
}
