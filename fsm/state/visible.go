package state

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/configpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/projectpb"
	"waypoint/internal/access"
)

// For returns the view that a caller with the scope has: it lacks the rows of objects that the
// caller may not know of. Rows about the cluster itself stay visible.
func (tx *Tx) For(scope access.Scope) *Tx {
	if tx.scope == nil && scope.All() {
		return tx
	}
	view := *tx
	view.scope = nil
	if !scope.All() {
		view.scope = &scope
	}
	return &view
}

// shows reports whether the reader may know of a row.
func (tx *Tx) shows(row proto.Message) bool {
	if tx.scope == nil {
		return true
	}
	o := ObjectOf(row)
	return o == access.Object{} || tx.scope.Sees(o)
}

// ObjectOf returns the object that a row describes or belongs to. It is empty for rows of the
// cluster itself.
func ObjectOf(row proto.Message) access.Object {
	switch row := row.(type) {
	case *projectpb.Project:
		return access.Object{Project: row.GetName()}
	case *projectpb.Predecessor:
		return access.Object{Project: row.GetName()}
	case *configpb.Variable:
		return ObjectOfScope(row.GetScope())
	case *jobpb.Job:
		spec := row.GetSpec()
		return access.Object{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}
	case *notifypb.HostOutbox:
		return access.Object{Project: row.GetProject()}
	case *notifypb.Target:
		return access.Object{Project: row.GetProject()}
	case *databasepb.Database: // A database concerns all apps in its workspace.
		return access.Object{Project: row.GetApp().GetProject(), Workspace: row.GetApp().GetWorkspace()}
	case interface { // generated secrets, volumes with copies, previews, forks
		GetProject() string
		GetWorkspace() string
	}:
		return access.Object{Project: row.GetProject(), Workspace: row.GetWorkspace()}
	case *deploymentpb.Deployment:
		return objectOfApp(row.GetApp(), row.GetId())
	case interface { // instances, releases, exec sessions
		GetApp() *apppb.Ref
		GetDeploymentId() string
	}:
		return objectOfApp(row.GetApp(), row.GetDeploymentId())
	case *deploymentpb.Artifact: // An artifact can be deployed in any workspace.
		return access.Object{Project: row.GetApp().GetProject(), App: row.GetApp().GetApp()}
	case interface{ GetApp() *apppb.Ref }: // builds, counters, hostnames
		return objectOfApp(row.GetApp(), "")
	}
	return access.Object{}
}

// ObjectOfScope returns the object that configuration variables of the scope apply to.
func ObjectOfScope(s *configpb.Scope) access.Object {
	return access.Object{
		Project:    s.GetProject(),
		App:        s.GetApp(),
		Workspace:  s.GetWorkspace(),
		Deployment: s.GetDeployment(),
	}
}

func objectOfApp(ref *apppb.Ref, deployment string) access.Object {
	return access.Object{
		Project:    ref.GetProject(),
		App:        ref.GetApp(),
		Workspace:  ref.GetWorkspace(),
		Deployment: deployment,
	}
}
