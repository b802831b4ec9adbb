package deployment

import (
	"context"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/shorten"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// CreateBuild records that a build has begun.
func (s *Service) CreateBuild(
	ctx context.Context, req *deploymentpb.CreateBuildRequest,
) (*deploymentpb.CreateBuildResponse, error) {
	ref, err := checkCreate(ctx, req.GetApp(), req.GetFence(), req.GetPlugin())
	if err != nil {
		return nil, err
	}
	if err := names.Text("the commit", req.GetSource().GetCommit()); err != nil {
		return nil, err
	}
	id := call.ID(ctx, 0)
	rows, err := s.cfg.State.Write(ctx, &commandpb.Command_BuildCreate{BuildCreate: &commandpb.BuildCreate{
		Build: &deploymentpb.Build{
			Id:     id,
			App:    ref,
			Fence:  req.GetFence(),
			Plugin: req.GetPlugin(),
			Source: req.GetSource(),
		},
	}})
	if err != nil {
		return nil, err
	}
	if rows.GetBuild() == nil {
		return nil, gone("build", id)
	}
	return &deploymentpb.CreateBuildResponse{Build: rows.GetBuild()}, nil
}

// FinishBuild records the result of a build and its artifact.
func (s *Service) FinishBuild(
	ctx context.Context, req *deploymentpb.FinishBuildRequest,
) (*deploymentpb.FinishBuildResponse, error) {
	if err := checkFinish(ctx, "build", req.GetId(), req.GetFence()); err != nil {
		return nil, err
	}
	artifact, err := newArtifact(ctx, req)
	if err != nil {
		return nil, err
	}
	rows, err := s.cfg.State.Write(ctx, &commandpb.Command_BuildFinish{BuildFinish: &commandpb.BuildFinish{
		Id:       req.GetId(),
		Fence:    req.GetFence(),
		Error:    shorten.Bytes(req.GetError(), maxError),
		Artifact: artifact,
	}})
	if err != nil {
		return nil, err
	}
	if rows.GetBuild() == nil {
		return nil, gone("build", req.GetId())
	}
	return &deploymentpb.FinishBuildResponse{Build: rows.GetBuild(), Artifact: rows.GetArtifact()}, nil
}

// newArtifact returns the record of a build's artifact, or nil if the build
// failed.
func newArtifact(ctx context.Context, req *deploymentpb.FinishBuildRequest) (*deploymentpb.Artifact, error) {
	if req.GetError() != "" {
		return nil, nil
	}
	made := req.GetArtifact()
	if made == nil {
		return nil, errs.New(errs.Invalid,
			"build %s succeeded but names no artifact: add its artifact or an error", req.GetId())
	}
	if err := names.Check("plugin", made.GetPlugin()); err != nil {
		return nil, err
	}
	if err := names.Text("the host name", made.GetHost()); err != nil {
		return nil, err
	}
	if err := names.Text("the artifact's description", made.GetDescription()); err != nil {
		return nil, err
	}
	if err := checkImage(made.GetImage()); err != nil {
		return nil, err
	}
	if err := names.Origin(made.GetOrigin()); err != nil {
		return nil, err
	}
	return &deploymentpb.Artifact{
		Id:          call.ID(ctx, 0),
		Plugin:      made.GetPlugin(),
		Host:        made.GetHost(),
		Description: made.GetDescription(),
		Data:        made.GetData(),
		Image:       made.GetImage(),
		Origin:      made.GetOrigin(),
	}, nil
}

// ListBuilds returns builds, newest first.
func (s *Service) ListBuilds(
	ctx context.Context, req *deploymentpb.ListBuildsRequest,
) (*deploymentpb.ListBuildsResponse, error) {
	ref, err := names.Filter(req.GetApp())
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	answer := &deploymentpb.ListBuildsResponse{}
	answer.Builds, answer.NextPageToken, err = call.Page(req, tx.Builds(ref, call.PageLimit(req)), call.Same)
	return answer, err
}

// GetArtifact returns an artifact by id, or the newest of an app.
func (s *Service) GetArtifact(
	ctx context.Context, req *deploymentpb.GetArtifactRequest,
) (*deploymentpb.GetArtifactResponse, error) {
	ref, err := names.Ref(req.GetApp())
	if err != nil && req.GetId() == "" {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	if id := req.GetId(); id != "" {
		job := tx.Job(call.From(ctx).Attempt.GetJobId())
		if artifact := tx.DeployableArtifact(id, job.GetSpec()); artifact != nil {
			return &deploymentpb.GetArtifactResponse{Artifact: artifact}, nil
		}
		return nil, errs.New(errs.NotFound, "artifact %q does not exist: see \"waypoint build list\"", names.Short(id))
	}
	artifact := tx.LatestArtifact(ref)
	if artifact == nil {
		return nil, errs.New(errs.NotFound, "app %s has no artifact yet: run \"waypoint build\" first", refText(ref))
	}
	return &deploymentpb.GetArtifactResponse{Artifact: artifact}, nil
}
