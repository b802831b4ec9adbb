// Package noop is a plugin that does nothing. It works for every stage, to skip or test
// it.
package noop

import (
	"context"

	"waypoint/runner/plugin"
)

// Noop implements all plugin interfaces. Its bodies must be empty.
type Noop struct{}

var (
	_ plugin.Builder  = Noop{}
	_ plugin.Registry = Noop{}
	_ plugin.Platform = Noop{}
	_ plugin.Releaser = Noop{}

	_ plugin.Configurable = Noop{}
)

// Build returns an empty artifact.
func (Noop) Build(_ context.Context, req *plugin.BuildRequest) (*plugin.Artifact, error) {
	if err := empty(req.Body); err != nil {
		return nil, err
	}
	return &plugin.Artifact{Description: "nothing"}, nil
}

// Push returns the artifact unchanged.
func (Noop) Push(_ context.Context, req *plugin.PushRequest) (*plugin.Artifact, error) {
	return req.Artifact, empty(req.Body)
}

// Plan returns an empty plan.
func (Noop) Plan(_ context.Context, req *plugin.DeployRequest) (*plugin.Plan, error) {
	return &plugin.Plan{}, empty(req.Body)
}

// Deploy does nothing.
func (Noop) Deploy(context.Context, *plugin.DeployRequest) (*plugin.Deployed, error) {
	return &plugin.Deployed{}, nil
}

// Destroy does nothing.
func (Noop) Destroy(context.Context, *plugin.DestroyRequest) error { return nil }

// Release does nothing.
func (Noop) Release(_ context.Context, req *plugin.ReleaseRequest) (*plugin.Released, error) {
	return &plugin.Released{}, empty(req.Body)
}

// NewBody implements plugin.Configurable.
func (Noop) NewBody() any { return &struct{}{} }

func empty(body plugin.Body) error {
	if body == nil {
		return nil
	}
	return body.Decode(&struct{}{}, nil)
}
