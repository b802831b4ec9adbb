package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// buildCreate records that a build has begun. The result has its number.
func buildCreate(o *op, c *commandpb.BuildCreate) (*commandpb.Result, error) {
	build := c.GetBuild()
	if err := o.checkRef(build.GetApp()); err != nil {
		return nil, err
	}
	if err := o.checkFence(build.GetFence()); err != nil {
		return nil, err
	}
	if build.GetId() == "" || o.Build(build.GetId()) != nil {
		return nil, errs.New(errs.AlreadyExists, "build id %q is empty or already in use", build.GetId())
	}
	row := &deploymentpb.Build{
		Id:        build.GetId(),
		App:       build.GetApp(),
		Fence:     build.GetFence(),
		Plugin:    build.GetPlugin(),
		Source:    build.GetSource(),
		Status:    deploymentpb.Status_STATUS_RUNNING,
		CreatedAt: o.now,
		Actor:     actorOf(o),
		Sequence:  o.nextSequence(build.GetApp(), buildCounter),
	}
	state.Put(o.WriteTx, row)
	return &commandpb.Result{Ids: []string{row.GetId()}, Sequence: row.GetSequence()}, nil
}

// buildFinish records the result of a build and, on success, its artifact. The
// result names the build and its artifact.
func buildFinish(o *op, c *commandpb.BuildFinish) (*commandpb.Result, error) {
	build := o.Build(c.GetId())
	already, err := o.checkFinish(finishing{
		what:         "build " + c.GetId(),
		status:       build.GetStatus(),
		recordFence:  build.GetFence(),
		commandFence: c.GetFence(),
		wantFailure:  c.GetError() != "",
	})
	if err != nil {
		return nil, err
	}
	if already {
		return unchanged(buildResultIDs(build)...), nil
	}
	row := proto.CloneOf(build)
	row.Status = outcome(c.GetError())
	row.Error = c.GetError()
	row.EndedAt = o.now
	if c.GetError() == "" {
		if err := insertArtifact(o, c.GetArtifact(), build); err != nil {
			return nil, err
		}
		row.ArtifactId = c.GetArtifact().GetId()
	}
	state.Put(o.WriteTx, row)
	return &commandpb.Result{Ids: buildResultIDs(row), Sequence: row.GetSequence()}, nil
}

func buildResultIDs(build *deploymentpb.Build) []string {
	if build.GetArtifactId() == "" {
		return []string{build.GetId()}
	}
	return []string{build.GetId(), build.GetArtifactId()}
}

func insertArtifact(o *op, artifact *deploymentpb.Artifact, build *deploymentpb.Build) error {
	if artifact == nil {
		return errs.New(errs.Invalid, "a build that succeeded has an artifact")
	}
	if artifact.GetId() == "" || o.Artifact(artifact.GetId()) != nil {
		return errs.New(errs.AlreadyExists, "artifact id %q is empty or already in use", artifact.GetId())
	}
	row := proto.CloneOf(artifact)
	row.App = build.GetApp()
	row.BuildId = build.GetId()
	row.CreatedAt = o.now
	state.Put(o.WriteTx, row)
	return nil
}
