package runner

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/headtail"
	"waypoint/runner/job"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
)

// maxDescription is how many bytes of an artifact's description are recorded.
const maxDescription = 1 << 10

// buildStage builds an artifact, and pushes it if the app has a registry.
type buildStage struct{ appPipeline }

// run records the build, makes the artifact, and records the result even if the build fails or is canceled.
func (s buildStage) run(ctx context.Context) (*deploymentpb.Artifact, error) {
	if existing, err := s.existingArtifact(ctx); existing != nil || err != nil {
		return existing, err
	}
	if kept, err := keptArtifact(ctx, s.appPipeline); kept != nil || err != nil {
		return kept, err
	}
	name := pluginName(s.app.Build)
	created, err := s.deployments.CreateBuild(ctx, &deploymentpb.CreateBuildRequest{
		App:    s.ref(),
		Fence:  s.Fence,
		Plugin: name,
		Source: s.folder.source,
	})
	if err != nil {
		return nil, fmt.Errorf("record the build: %w", err)
	}
	finish := &deploymentpb.FinishBuildRequest{Id: created.GetBuild().GetId(), Fence: s.Fence}
	var cause string
	printed := headtail.New(keptBuildOutput)
	artifact, err := s.build(ctx, printed)
	if err != nil && ctx.Err() == nil {
		output, _ := printed.Bytes(keptBuildOutput)
		// Secrets are hidden first, because a shortened line might keep a part of one.
		cause = buildCause(s.Log.Redact(string(output)))
	}
	if err == nil && s.app.Registry != nil {
		artifact, err = s.push(ctx, artifact)
	}
	if err == nil {
		err = s.folder.keepArtifact(artifact, finish.GetId(), s.project.CheckPath)
	}
	if err == nil {
		finish.Artifact, err = s.toRecord(artifact, name)
	}
	finish.Error = s.Log.ErrorText(err)
	if !strings.Contains(finish.GetError(), cause) {
		finish.Error = s.Log.RecordText(finish.GetError() + "\n" + cause)
	}
	recordCtx, cancel := job.RecordContext(ctx)
	defer cancel()
	finished, recordErr := s.deployments.FinishBuild(recordCtx, finish)
	if err != nil {
		return nil, err
	}
	if recordErr != nil {
		return nil, fmt.Errorf("record the build: %w", recordErr)
	}
	return finished.GetArtifact(), nil
}

// build runs the stage "build" with its hooks.
func (s buildStage) build(ctx context.Context, printed io.Writer) (artifact *plugin.Artifact, err error) {
	err = s.Stage("build", s.app.Name, func() (string, error) {
		builder, body, err := findPlugin(s.app.Build, s.config.Plugins.Builder)
		if err != nil {
			return "", err
		}
		if err := s.hooks(ctx, s.app.Build, projectfile.Before); err != nil {
			return "", err
		}
		output := io.MultiWriter(s.Output(), printed)
		artifact, err = builder.Build(ctx, &plugin.BuildRequest{App: s.pluginApp(), Body: body, Output: output})
		if err != nil {
			return "", err
		}
		return artifact.Description, s.hooks(ctx, s.app.Build, projectfile.After)
	})
	return artifact, err
}

// push runs the stage "push" with its hooks, and returns the artifact as the registry has it.
func (s buildStage) push(ctx context.Context, built *plugin.Artifact) (pushed *plugin.Artifact, err error) {
	err = s.Stage("push", s.app.Name, func() (string, error) {
		registry, body, err := findPlugin(s.app.Registry, s.config.Plugins.Registry)
		if err != nil {
			return "", err
		}
		if err := s.hooks(ctx, s.app.Registry, projectfile.Before); err != nil {
			return "", err
		}
		builtImage := built.Image
		pushed, err = registry.Push(ctx, &plugin.PushRequest{
			App:        s.pluginApp(),
			Body:       body,
			Artifact:   built,
			Entrypoint: s.config.entrypoint(s.app),
			Output:     s.Output(),
		})
		if err != nil {
			return "", err
		}
		if builtImage != nil && pushed.Image != nil {
			pushed.Image.Built = builtImage.Digest
		}
		pushed.Bases = built.Bases
		return pushed.Description, s.hooks(ctx, s.app.Registry, projectfile.After)
	})
	return pushed, err
}

// toRecord converts an artifact for the cluster. The builder is the name of the plugin that has built the artifact.
func (s buildStage) toRecord(artifact *plugin.Artifact, builder string) (*deploymentpb.Artifact, error) {
	data, err := json.Marshal(artifact.Values)
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the artifact: %w", err)
	}
	description := s.Log.RecordText(artifact.Description)
	description = description[:min(len(description), maxDescription)]
	record := &deploymentpb.Artifact{Plugin: builder, Description: description, Data: data}
	record.Origin = builtOrigin(s.appPipeline, artifact)
	if artifact.HostBound {
		record.Host = s.Host
	}
	if image := artifact.Image; image != nil {
		record.Image = &deploymentpb.Image{
			Name:        image.Name,
			Digest:      image.Digest,
			Pushed:      image.Pushed,
			Entrypoint:  image.Entrypoint,
			Built:       image.Built,
			EnvPort:     uint32(image.Ports.Env),
			ExposedPort: uint32(image.Ports.Exposed),
		}
	}
	return record, nil
}
