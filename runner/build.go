package runner

import (
	"context"
	"encoding/json"
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

const maxDescription = 1 << 10 // bytes

// buildStage builds an artifact, and pushes it if the app has a registry.
type buildStage struct{ appPipeline }

func (s buildStage) run(ctx context.Context) (*deploymentpb.Artifact, error) {
	name := pluginName(s.app.Build)
	created, err := s.deployments.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{
		App: s.ref(), Fence: s.fence, Plugin: name, Source: s.folder.source,
	})
	if err != nil {
		return nil, fmt.Errorf("record the build: %w", err)
	}
	finish := &deploymentpb.FinishBuildRequest{Id: created.GetBuild().GetId(), Fence: s.fence}
	artifact, err := s.makeArtifact(ctx)
	if err == nil {
		err = s.folder.keep(artifact, finish.GetId())
	}
	if err == nil {
		finish.Artifact, err = s.toRecord(artifact, name)
	}
	finish.Error = s.failure(err)
	recorded, cancel := recording(ctx)
	defer cancel()
	finished, ferr := s.deployments.FinishBuild(recorded, finish)
	if err != nil {
		return nil, err
	}
	if ferr != nil {
		return nil, fmt.Errorf("record the build: %w", ferr)
	}
	return finished.GetArtifact(), nil
}

func (s buildStage) makeArtifact(ctx context.Context) (artifact *plugin.Artifact, err error) {
	err = s.stage("build", s.app.Name, func() (string, error) {
		builder, body, err := findPlugin(s.app.Build, s.config.Plugins.Builder)
		if err != nil {
			return "", err
		}
		if err := s.hooks(ctx, s.app.Build, projectfile.Before); err != nil {
			return "", err
		}
		artifact, err = builder.Build(ctx, &plugin.BuildRequest{App: s.pluginApp(), Body: body, Output: s.attempt})
		if err != nil {
			return "", err
		}
		return artifact.Description, s.hooks(ctx, s.app.Build, projectfile.After)
	})
	if err != nil || s.app.Registry == nil {
		return artifact, err
	}
	err = s.stage("push", s.app.Name, func() (string, error) {
		registry, body, err := findPlugin(s.app.Registry, s.config.Plugins.Registry)
		if err != nil {
			return "", err
		}
		if err := s.hooks(ctx, s.app.Registry, projectfile.Before); err != nil {
			return "", err
		}
		built := artifact.Image
		artifact, err = registry.Push(ctx, &plugin.PushRequest{
			App: s.pluginApp(), Body: body, Artifact: artifact, Entrypoint: s.config.entrypoint(s.app), Output: s.attempt,
		})
		if err != nil {
			return "", err
		}
		if built != nil && artifact.Image != nil {
			artifact.Image.Built = built.Digest
		}
		return artifact.Description, s.hooks(ctx, s.app.Registry, projectfile.After)
	})
	return artifact, err
}

// toRecord converts an artifact for the cluster.
func (s buildStage) toRecord(artifact *plugin.Artifact, name string) (*deploymentpb.Artifact, error) {
	data, err := json.Marshal(artifact.Values)
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the artifact: %w", err)
	}
	record := &deploymentpb.Artifact{Plugin: name, Description: description(s.attempt.output.Text(artifact.Description)), Data: data}
	if artifact.HostBound {
		record.Host = s.config.Host
	}
	if i := artifact.Image; i != nil {
		record.Image = &deploymentpb.Image{Name: i.Name, Digest: i.Digest, Pushed: i.Pushed, Entrypoint: i.Entrypoint, Built: i.Built}
		record.Image.EnvPort, record.Image.ExposedPort = uint32(i.Ports.Env), uint32(i.Ports.Exposed)
	}
	return record, nil
}

// description returns the artifact's description, truncated for the record.
func description(of string) string { return text(of[:min(len(of), maxDescription)]) }
