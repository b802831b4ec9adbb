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

// For returns the same view as a caller sees it: without the rows of objects that its scope
// does not let it know of. Rows of the cluster itself stay.
func (tx *Tx) For(scope access.Scope) *Tx {
	if tx.scope == nil && scope.All() {
		return tx
	}
	view := *tx.reader
	view.scope = nil
	if !scope.All() {
		view.scope = &scope
	}
	return newTx(&view)
}

// shows reports whether the reader may know of a row.
func (r *reader) shows(row proto.Message) bool {
	if r.scope == nil {
		return true
	}
	o := ObjectOf(row)
	return o == access.Object{} || r.scope.Sees(o)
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
		return access.Object{Project: row.GetSpec().GetProject(), App: row.GetSpec().GetApp(), Workspace: row.GetSpec().GetWorkspace()}
	case *notifypb.Target:
		return access.Object{Project: row.GetProject()}
	case *databasepb.Database: // concerns all apps
		return access.Object{Project: row.GetApp().GetProject(), Workspace: row.GetApp().GetWorkspace()}
	case *deploymentpb.Deployment:
		return objectOfApp(row.GetApp(), row.GetId())
	case interface { // instances, releases, exec sessions
		GetApp() *apppb.Ref
		GetDeploymentId() string
	}:
		return objectOfApp(row.GetApp(), row.GetDeploymentId())
	case *deploymentpb.Artifact: // can be deployed in all workspaces
		return access.Object{Project: row.GetApp().GetProject(), App: row.GetApp().GetApp()}
	case interface{ GetApp() *apppb.Ref }: // builds, counters, hostnames
		return objectOfApp(row.GetApp(), "")
	}
	return access.Object{}
}

// ObjectOfScope returns the object that configuration variables of the scope apply to.
func ObjectOfScope(s *configpb.Scope) access.Object {
	return access.Object{Project: s.GetProject(), App: s.GetApp(), Workspace: s.GetWorkspace(), Deployment: s.GetDeployment()}
}

func objectOfApp(ref *apppb.Ref, deployment string) access.Object {
	return access.Object{Project: ref.GetProject(), App: ref.GetApp(), Workspace: ref.GetWorkspace(), Deployment: deployment}
}
