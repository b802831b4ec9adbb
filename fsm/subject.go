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

// subject is an object that a command acts on, with the right that the caller needs for it; see package access.
// Every kind of command has a function in allKinds that returns its subjects.
type subject struct {
	right  policypb.Right
	object access.Object
	// row is how the command names a row that must exist, such as "deployment 01J...". A caller
	// that may not see the row is told that it does not exist.
	row string
}

// authorize refuses a caller that may not do what the command does.
func (o *op) authorize(subjects []subject) error {
	for _, s := range subjects {
		err := o.caller.scope.Check(s.right, s.object)
		if err != nil && s.row != "" && !o.caller.scope.Sees(s.object) {
			return notFound(s.row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func notFound(row string) error { return errs.New(errs.NotFound, "there is no %s", row) }

func changes(o access.Object) []subject {
	return []subject{{right: policypb.Right_RIGHT_CHANGE, object: o}}
}

// aboutCluster is for commands of servers and administrators.
func aboutCluster[M proto.Message](*op, M) ([]subject, error) { return changes(access.Object{}), nil }

// aboutRunners is for what runners report.
func aboutRunners[M proto.Message](*op, M) ([]subject, error) {
	return []subject{{right: policypb.Right_RIGHT_RUN}}, nil
}

// aboutMachine is for commands that a machine service may send. They check themselves that the machine is its own.
func aboutMachine[M proto.Message](*op, M) ([]subject, error) {
	return []subject{{right: policypb.Right_RIGHT_MAINTAIN}}, nil
}

// aboutToken is for commands that check the rights of the caller's token themselves.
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
	return changes(o.narrowToJob(access.Object{Project: c.GetProject(), App: c.GetApp()})), nil
}

func aboutApps(o *op, c *commandpb.ProjectApply) ([]subject, error) {
	object := o.narrowToJob(access.Object{Project: c.GetName()})
	onlyAddsApps := proto.Equal(c, &commandpb.ProjectApply{Name: c.GetName(), Apps: c.GetApps()})
	if o.caller.scope.LimitedToWorkspaces() && onlyAddsApps { // "waypoint up" does this before it submits its job.
		object.Workspace = o.caller.scope.Workspaces()[0]
	}
	return changes(object), nil
}

// narrowToJob narrows an object to the app and workspace of the calling job, if there is one. It is for what a job
// records of its project file, such as the names of the apps. These are the same in all workspaces,
// so any job of the project may record them.
func (o *op) narrowToJob(object access.Object) access.Object {
	if spec := o.caller.job.GetSpec(); spec != nil {
		object.App = cmp.Or(object.App, spec.GetApp())
		object.Workspace = spec.GetWorkspace()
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

// withHostname is a command that adds a hostname.
type withHostname interface{ GetHostname() *hostnamepb.Hostname }

func aboutNewHostname[M withHostname](_ *op, c M) ([]subject, error) {
	return changes(state.ObjectOf(c.GetHostname())), nil
}

func aboutNewInstance(_ *op, c *commandpb.InstanceAttach) ([]subject, error) {
	object := access.Object{Deployment: c.GetInstance().GetDeploymentId()}
	return []subject{{right: policypb.Right_RIGHT_ATTACH, object: object}}, nil
}

func aboutNewJob(o *op, c *commandpb.JobSubmit) ([]subject, error) {
	if c.GetSpec().GetOperation() == jobpb.Operation_OPERATION_SWARM {
		return aboutRunners(o, c)
	}
	job := &jobpb.Job{Spec: c.GetSpec()}
	if c.GetSpec().BeginsRehearsal() {
		job.TestedWorkspace = c.GetSpec().GetFork().GetFrom()
	}
	return append(changes(state.ObjectOf(job)), forkSource(c.GetSpec())...), nil
}

// withID is a command about a row that must exist.
type withID interface{ GetId() string }

func aboutBuild[M withID](o *op, c M) ([]subject, error) {
	return existing("build", c.GetId(), o.Build)
}

// aboutDeployment treats the deployment of a database as missing, because only commands about the database
// may change it.
func aboutDeployment[M withID](o *op, c M) ([]subject, error) {
	if o.Deployment(c.GetId()).GetDatabase() {
		return nil, notFound("deployment " + c.GetId())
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
		return nil, notFound(name)
	}
	return []subject{{right: policypb.Right_RIGHT_CHANGE, object: state.ObjectOf(row), row: name}}, nil
}
