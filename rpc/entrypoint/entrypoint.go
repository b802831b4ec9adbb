// Package entrypoint serves the streams of entrypoints. It acts on the
// deployment of the caller's token, never on one named in a message. It does
// not interpret the streams.
package entrypoint

import (
	"context"

	"google.golang.org/grpc"

	"waypoint/api/entrypointpb"
	"waypoint/rpc/call"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
)

// Instances serves the attach streams. Calling end ends the stream.
type Instances interface {
	Attach(ctx context.Context, end context.CancelCauseFunc, stream instance.Stream, deploymentID string) error
}

var _ Instances = (*instance.Registry)(nil)

// Sessions serves the instances' side of exec sessions.
type Sessions interface {
	ServeExec(ctx context.Context, stream exec.Stream, deploymentID string) error
}

var _ Sessions = (*exec.Sessions)(nil)

// Service answers for package waypoint.entrypoint.
type Service struct {
	entrypointpb.UnimplementedEntrypointServer
	instances Instances
	sessions  Sessions
}

// New returns the service.
func New(instances Instances, sessions Sessions) *Service {
	return &Service{instances: instances, sessions: sessions}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { entrypointpb.RegisterEntrypointServer(r, s) }

// Attach serves the stream on which an instance is attached to this node.
func (s *Service) Attach(stream entrypointpb.Entrypoint_AttachServer) error {
	info := call.From(stream.Context())
	return s.instances.Attach(stream.Context(), info.End, stream, info.Subject)
}

// Exec serves one exec session that this node has asked the instance to open.
func (s *Service) Exec(stream entrypointpb.Entrypoint_ExecServer) error {
	return s.sessions.ServeExec(stream.Context(), stream, call.From(stream.Context()).Subject)
}
