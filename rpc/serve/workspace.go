package serve

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/jobpb"
	"waypoint/internal/access"
)

// checkWorkspace refuses a request that names a workspace for which a user's token is not good. The views of the state
// and the state machine enforce the limit. This check only makes the answer helpful: a user who has forgotten
// -workspace would otherwise be told that nothing is deployed.
func checkWorkspace(scope access.Scope, request protoreflect.Message) (err error) {
	if !scope.LimitedToWorkspaces() {
		return nil
	}
	if spec, isJob := request.Interface().(*jobpb.Spec); isJob && spec.BeginsRehearsal() {
		return scope.CheckWorkspace(spec.GetFork().GetFrom())
	}
	project := ""
	if named, hasProject := request.Interface().(interface{ GetProject() string }); hasProject {
		project = named.GetProject()
	}
	request.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.Cardinality() == protoreflect.Repeated:
		case field.Message() != nil:
			err = checkWorkspace(scope, value.Message())
		case field.Name() == "workspace":
			err = scope.CheckWorkspaceOf(project, value.String())
		}
		return err == nil
	})
	return err
}
