package logs

import (
	"context"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/loghistorypb"
	"waypoint/fsm/state"
	"waypoint/internal/logs/history"
)

// Catalog tells the collector of a node what the state knows about its lines.
type Catalog struct {
	Store       *state.Store
	Self        *clusterpb.Node
	ReadBarrier func(context.Context) error
}

// requestsID names the sequence of the requests for a deployment at a node. A new sequence begins whenever the
// node starts.
func requestsID(deploymentID string, node *clusterpb.Node) string {
	return deploymentID + "/" + node.GetId() + "/" + node.GetBootId()
}

// Describe returns the sequence of an instance. If instanceID is empty, it returns the sequence of this node's
// requests for the deployment. It returns nil if the deployment is gone.
func (c Catalog) Describe(deploymentID, instanceID string) *loghistorypb.Sequence {
	tx := c.Store.Read()
	d := tx.Deployment(deploymentID)
	if d == nil {
		return nil
	}
	s := &loghistorypb.Sequence{
		Id:                 instanceID,
		App:                d.GetApp(),
		ProjectCreated:     projectCreated(tx, d.GetApp().GetProject()),
		DeploymentId:       deploymentID,
		DeploymentSequence: d.GetSequence(),
		Database:           d.GetDatabase(),
		AppCreated:         appCreated(tx, d.GetApp()),
	}
	if instanceID == "" {
		s.Id = requestsID(deploymentID, c.Self)
		s.Node = c.Self.GetName()
	}
	return s
}

// projectCreated returns when a project was created, in Unix nanoseconds, or 0 if the project does not exist.
func projectCreated(tx *state.Tx, project string) int64 {
	return tx.Project(project).GetCreatedAt().AsTime().UnixNano()
}

// appCreated is like projectCreated, for an app in a workspace. It returns -1 if the workspace has no such app any more.
func appCreated(tx *state.Tx, ref *apppb.Ref) int64 {
	counters := tx.Counters(ref)
	if counters == nil {
		return -1
	}
	if created := counters.GetCreatedAt(); created != nil { // Releases before 0.3 have not recorded it.
		return created.AsTime().UnixNano()
	}
	for _, app := range tx.Project(ref.GetProject()).GetApps() {
		if app.GetName() == ref.GetApp() {
			return app.GetCreatedAt().AsTime().UnixNano()
		}
	}
	return 0
}

// Destroyed filters projects down to the ones that no longer exist. Without a quorum it returns none, because this
// node may merely lag behind.
func (c Catalog) Destroyed(ctx context.Context, projects []history.Project) []history.Project {
	exists := func(p history.Project) bool { return projectCreated(c.Store.Read(), p.Name) == p.Created }
	ctx, cancel := context.WithTimeout(ctx, barrierWait)
	defer cancel()
	projects = slices.DeleteFunc(projects, exists)
	if len(projects) == 0 || c.ReadBarrier(ctx) != nil {
		return nil
	}
	return slices.DeleteFunc(projects, exists)
}

// Exists reports whether the state has an instance.
func (c Catalog) Exists(instanceID string) bool { return c.Store.Read().Instance(instanceID) != nil }

// Others returns the other nodes.
func (c Catalog) Others() []*clusterpb.Node {
	isSelf := func(n *clusterpb.Node) bool { return n.GetId() == c.Self.GetId() }
	return slices.DeleteFunc(c.Store.Read().Nodes(), isSelf)
}
