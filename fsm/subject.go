package fsm

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
)

// subject is what a command does to what. Every kind has a function in allKinds that finds out
// its subjects, and the caller must have the right to each, see package access.
type subject struct {
	right  policypb.Right
	object access.Object
	// row is how the command names a row that must exist: "deployment 01J...". For callers
	// that cannot see it there is none.
	row string
}

// authorize refuses a caller that may not do what the command does.
func (o *op) authorize(subjects []subject) error {
	for _, s := range subjects {
		err := o.caller.scope.Check(s.right, s.object)
		if err != nil && s.row != "" && !o.caller.scope.Sees(s.object) {
			return missing(s.row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func missing(row string) error { return errs.New(errs.NotFound, "there is no %s", row) }

func changes(o access.Object) []subject {
	return []subject{{right: policypb.Right_RIGHT_CHANGE, object: o}}
}

// aboutCluster is for commands of servers and administrators.
func aboutCluster[M proto.Message](*op, M) ([]subject, error) { return changes(access.Object{}), nil }

// aboutRunners is for what runners report.
func aboutRunners[M proto.Message](*op, M) ([]subject, error) {
	return []subject{{right: policypb.Right_RIGHT_RUN}}, nil
}

// aboutToken is for commands about tokens: they depend on the token's own rights.
func aboutToken[M proto.Message](*op, M) ([]subject, error) { return nil, nil }

// aboutProject is for commands that name a project.
func aboutProject[M interface{ GetName() string }](_ *op, c M) ([]subject, error) {
	return changes(access.Object{Project: c.GetName()}), nil
}

func aboutAppOfProject(_ *op, c *commandpb.AppDestroy) ([]subject, error) {
	return changes(access.Object{Project: c.GetProject(), App: c.GetApp()}), nil
}

func aboutSource(_ *op, c *commandpb.SourceAsk) ([]subject, error) {
	return changes(access.Object{Project: c.GetProject()}), nil
}

func aboutPolicy(o *op, c *commandpb.ConfigPolicySet) ([]subject, error) {
	return changes(o.inJob(access.Object{Project: c.GetProject(), App: c.GetApp()})), nil
}

func aboutApps(o *op, c *commandpb.ProjectApply) ([]subject, error) {
	return changes(o.inJob(access.Object{Project: c.GetName()})), nil
}

// inJob is for what a job records of its project file, such as the names of the apps. That is the
// same in all workspaces, and each job may record it.
func (o *op) inJob(object access.Object) access.Object {
	if spec := o.caller.job.GetSpec(); spec != nil {
		object.App, object.Workspace = cmp.Or(object.App, spec.GetApp()), spec.GetWorkspace()
	}
	return object
}

func aboutVariables(_ *op, c *commandpb.ConfigSet) (list []subject, err error) {
	for _, change := range c.GetChanges() {
		list = append(list, changes(state.ObjectOfScope(change.GetScope()))...)
	}
	return list, nil
}

func aboutNewBuild(_ *op, c *commandpb.BuildCreate) ([]subject, error) {
	return changes(state.ObjectOf(c.GetBuild())), nil
}

func aboutNewDeployment(_ *op, c *commandpb.DeploymentCreate) ([]subject, error) {
	return changes(state.ObjectOf(c.GetDeployment())), nil
}

func aboutNewRelease(_ *op, c *commandpb.ReleaseCreate) ([]subject, error) {
	return changes(state.ObjectOf(c.GetRelease())), nil
}

func aboutNewHostname[M interface{ GetHostname() *hostnamepb.Hostname }](_ *op, c M) ([]subject, error) {
	return changes(state.ObjectOf(c.GetHostname())), nil
}

func aboutNewInstance(_ *op, c *commandpb.InstanceAttach) ([]subject, error) {
	return []subject{{right: policypb.Right_RIGHT_ATTACH, object: access.Object{Deployment: c.GetInstance().GetDeploymentId()}}}, nil
}

func aboutNewJob(o *op, c *commandpb.JobSubmit) ([]subject, error) {
	if c.GetSpec().GetOperation() == jobpb.Operation_OPERATION_SWARM {
		return aboutRunners(o, c)
	}
	return changes(state.ObjectOf(&jobpb.Job{Spec: c.GetSpec()})), nil
}

// withID is a command about a row that must exist.
type withID interface{ GetId() string }

func aboutBuild[M withID](o *op, c M) ([]subject, error) {
	return existing("build", c.GetId(), o.Build)
}

// aboutDeployment does not find that of a database, which only the commands about the database change.
func aboutDeployment[M withID](o *op, c M) ([]subject, error) {
	if o.Deployment(c.GetId()).GetDatabase() {
		return nil, missing("deployment " + c.GetId())
	}
	return existing("deployment", c.GetId(), o.Deployment)
}

func aboutRelease[M withID](o *op, c M) ([]subject, error) {
	return existing("release", c.GetId(), o.Release)
}

func aboutJob[M withID](o *op, c M) ([]subject, error) { return existing("job", c.GetId(), o.Job) }

func aboutInstance(o *op, c *commandpb.InstanceUpdate) ([]subject, error) {
	list, err := existing("instance", c.GetId(), o.Instance)
	for i := range list {
		list[i].right = policypb.Right_RIGHT_ATTACH
	}
	return list, err
}

func aboutHostname(o *op, c *commandpb.HostnameDelete) ([]subject, error) {
	return existing("hostname", c.GetName(), o.Hostname)
}

// existing returns the row with the ID as the subject of a change, or the error that there is none.
func existing[R proto.Message](kind, id string, find func(string) R) ([]subject, error) {
	name := kind + " " + id
	row := find(id)
	if !row.ProtoReflect().IsValid() {
		return nil, missing(name)
	}
	return []subject{{right: policypb.Right_RIGHT_CHANGE, object: state.ObjectOf(row), row: name}}, nil
}
