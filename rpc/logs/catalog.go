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

// requestsID names the sequence of the requests for a deployment at a node, which begins again when that starts.
func requestsID(deploymentID string, node *clusterpb.Node) string {
	return deploymentID + "/" + node.GetId() + "/" + node.GetBootId()
}

// Describe returns the sequence of an instance, or without one that of the requests for a deployment; nil if the
// deployment is gone.
func (c Catalog) Describe(deploymentID, instanceID string) *loghistorypb.Sequence {
	tx := c.Store.Read()
	d := tx.Deployment(deploymentID)
	if d == nil {
		return nil
	}
	s := &loghistorypb.Sequence{
		Id: instanceID, App: d.GetApp(), ProjectCreated: created(tx, d.GetApp().GetProject()),
		DeploymentId: deploymentID, DeploymentSequence: d.GetSequence(), Database: d.GetDatabase(), AppCreated: appCreated(tx, d.GetApp()),
	}
	if instanceID == "" {
		s.Id, s.Node = requestsID(deploymentID, c.Self), c.Self.GetName()
	}
	return s
}

// created returns when a project was created, in Unix nanoseconds; 0 if there is none.
func created(tx *state.Tx, project string) int64 {
	return tx.Project(project).GetCreatedAt().AsTime().UnixNano()
}

// appCreated is like created, for an app.
func appCreated(tx *state.Tx, ref *apppb.Ref) int64 {
	for _, app := range tx.Project(ref.GetProject()).GetApps() {
		if app.GetName() == ref.GetApp() {
			return app.GetCreatedAt().AsTime().UnixNano()
		}
	}
	return 0
}

// Destroyed returns those of the projects that no longer exist. Without a quorum it returns none: this node may
// only lag behind.
func (c Catalog) Destroyed(ctx context.Context, projects []history.Project) []history.Project {
	exists := func(p history.Project) bool { return created(c.Store.Read(), p.Name) == p.Created }
	ctx, cancel := context.WithTimeout(ctx, barrierWait)
	defer cancel()
	if projects = slices.DeleteFunc(projects, exists); len(projects) == 0 || c.ReadBarrier(ctx) != nil {
		return nil
	}
	return slices.DeleteFunc(projects, exists)
}

// Exists reports whether the state has an instance.
func (c Catalog) Exists(instanceID string) bool { return c.Store.Read().Instance(instanceID) != nil }

// Others returns the other nodes.
func (c Catalog) Others() []*clusterpb.Node {
	return slices.DeleteFunc(c.Store.Read().Nodes(), func(n *clusterpb.Node) bool { return n.GetId() == c.Self.GetId() })
}
