package fsm

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// restore sets objects back to what they were in a snapshot. Their versions keep counting up, because a
// condition on the version of a replaced object must not hold for the restored object.
func restore(o *op, c *commandpb.Restore) (*commandpb.Result, error) {
	if o.caller.kind() != authpb.TokenKind_TOKEN_KIND_USER {
		return nil, errs.New(errs.PermissionDenied, "only users restore snapshots")
	}
	for _, saved := range c.GetProjects() {
		current := o.Project(saved.GetName())
		row := restoredProject(saved, current)
		if current == nil {
			recordRestoredProject(o, row)
		}
		row.Version++
		row.UpdatedAt = o.now
		state.Put(o.WriteTx, row)
		resetHostOutbox(o, row.GetName(), current.GetSource())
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
	if o.active(nodeVersion5) {
		for _, row := range c.GetGeneratedSecrets() {
			state.Put(o.WriteTx, row)
		}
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

// restoredProject returns a project as it was saved, plus what the snapshot cannot know of the current project:
// newer apps, and what polls of its repository have found. current is nil if the project does not exist now.
func restoredProject(saved, current *projectpb.Project) *projectpb.Project {
	row := proto.CloneOf(saved)
	row.PullRequests = nil
	if current == nil {
		return row
	}
	row.Version = current.GetVersion()
	row.CreatedAt = current.GetCreatedAt()
	row.UpdatedAt = current.GetUpdatedAt()
	// Where volumes are is a fact, not configuration.
	row.Volumes = current.GetVolumes()
	row.AbandonedWorkspaces = current.GetAbandonedWorkspaces()
	// So is whether a workspace waits for its data, and whether its backups have passed a test.
	row.Restores = current.GetRestores()
	row.Branches = current.GetBranches()
	row.Imports = current.GetImports()
	row.RestoreTests = current.GetRestoreTests()
	// A weekly update must not repeat a build that has failed since.
	row.ImageRecords = current.GetImageRecords()
	// The settings of backups come with deployments, and the store may have a newer password by now.
	row.Backups = current.GetBackups()
	row.LeftOutVolumes = current.GetLeftOutVolumes()
	// As with tokens, nobody regains what an admin has taken away.
	row.Allowances = current.GetAllowances()
	// An older preview block might copy data without the command that anonymizes it.
	row.Previews = current.GetPreviews()
	if row.GetSource().GetUrl() == current.GetSource().GetUrl() {
		row.PullRequests = current.GetPullRequests()
	}
	for _, app := range current.GetApps() {
		at := slices.IndexFunc(row.GetApps(), func(a *projectpb.App) bool { return a.GetName() == app.GetName() })
		if at < 0 {
			row.Apps = append(row.Apps, app)
		} else {
			row.Apps[at].CreatedAt = app.GetCreatedAt()
		}
	}
	slices.SortFunc(row.Apps, func(a, b *projectpb.App) int { return strings.Compare(a.GetName(), b.GetName()) })
	keepPollResults(row.GetSource(), current.GetSource())
	return row
}

// keepPollResults copies what polls have found from a project's current repository to its restored repository.
func keepPollResults(saved, current *gitpb.Source) {
	if saved == nil || current == nil {
		return
	}
	saved.Asked = current.GetAsked()
	saved.Answered = current.GetAnswered()
	if saved.GetUrl() != current.GetUrl() {
		return
	}
	saved.Problem = current.GetProblem()
	saved.ProblemSince = current.GetProblemSince()
	for i, b := range saved.GetBranches() {
		if known := branchOf(current, b.GetWorkspace()); known != nil && known.GetRef() == b.GetRef() {
			saved.Branches[i] = known
		}
	}
}
