// Package runner serves the streams of runners, lists them, and keeps what they know about the
// swarm of their Docker engines. It does not interpret the streams.
package runner

import (
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/api/policypb"
	"waypoint/api/runnerpb"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/rpc/session/runner"
)

// Runners serves the streams. Calling end ends the stream.
type Runners interface {
	Attach(ctx context.Context, end context.CancelCauseFunc, stream runner.Stream, caller runner.Caller) error
}

var _ Runners = (*runner.Registry)(nil)

// Keyring seals values for the state and opens them; internal/seal has one.
type Keyring interface {
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
	Open(envelope, aad []byte) ([]byte, error)
}

// Config holds the dependencies of the service.
type Config struct {
	Keyring Keyring
	State   *call.State
	Runners Runners
}

// Service answers for package waypoint.runner.
type Service struct {
	runnerpb.UnimplementedRunnerServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { runnerpb.RegisterRunnerServiceServer(r, s) }

// List returns the runners that are attached, or all that are remembered.
func (s *Service) List(ctx context.Context, req *runnerpb.ListRequest) (*runnerpb.ListResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(tx.Runners(), func(row *runnerpb.Runner) bool {
		return !req.GetAll() && row.GetState() != runnerpb.State_STATE_ATTACHED
	})
	answer := &runnerpb.ListResponse{}
	answer.Runners, answer.NextPageToken, err = call.Page(req, rows, call.Same)
	return answer, err
}

// Session attaches a runner to this node.
func (s *Service) Session(stream runnerpb.RunnerService_SessionServer) error {
	info := call.From(stream.Context())
	return s.cfg.Runners.Attach(stream.Context(), info.End, stream, runner.Caller{
		TokenID: info.TokenID,
		User:    info.Caller == policypb.Caller_CALLER_USER,
		CA:      pinned(stream.Context()),
	})
}

// pinned returns the fingerprint of the certificate authority that a client says it pins.
func pinned(ctx context.Context) string {
	headers, _ := metadata.FromIncomingContext(ctx)
	values := headers.Get(protocol.HeaderCA)
	if len(values) > 0 && len(values[0]) == len(protocol.Fingerprint(nil)) {
		return values[0]
	}
	return ""
}
