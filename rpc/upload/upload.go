// Package upload serves the folders that users send for jobs on other machines. The node that
// receives one copies it to another node before it answers, so that the folder survives the
// loss of either; runners get it through any node. How folders are kept is the business of
// package internal/upload/store.
package upload

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/policypb"
	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/upload"
	"waypoint/internal/upload/store"
	"waypoint/rpc/call"
)

// The limits for callers that are not nodes. Each transfer holds a manifest in memory.
const (
	maxPuts = 4
	maxGets = 4
)

// Config holds the dependencies of the service.
type Config struct {
	Folders *store.Store
	State   *state.Store
	NodeID  string
	// Peer returns a connection to another node.
	Peer   func(nodeID string) (grpc.ClientConnInterface, error)
	Logger hclog.Logger
	// Silence is how long a transfer may make no progress before it is ended. Default: 30 s.
	Silence time.Duration
}

// Service answers for package waypoint.upload.
type Service struct {
	uploadpb.UnimplementedUploadServiceServer
	cfg        Config
	puts, gets chan struct{} // have a value for each transfer
}

// New returns the service.
func New(cfg Config) *Service {
	cfg.Silence = cmp.Or(cfg.Silence, 30*time.Second)
	return &Service{cfg: cfg, puts: make(chan struct{}, maxPuts), gets: make(chan struct{}, maxGets)}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { uploadpb.RegisterUploadServiceServer(r, s) }

func fromNode(ctx context.Context) bool {
	return call.From(ctx).Caller == policypb.Caller_CALLER_NODE
}

// enter waits for a place among the transfers. Calls of other nodes need no place.
func enter(ctx context.Context, places chan struct{}) (leave func(), err error) {
	if fromNode(ctx) {
		return func() {}, nil
	}
	select {
	case places <- struct{}{}:
		return func() { <-places }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// watch ends the stream if progress is not called for a while.
func (s *Service) watch(ctx context.Context) (progress func(), stop func() bool) {
	stalled := errs.New(errs.Unavailable, "the transfer has made no progress for %s: try again", s.cfg.Silence)
	return call.From(ctx).EndIfSilent(s.cfg.Silence, stalled)
}

// Put receives a folder.
func (s *Service) Put(stream grpc.BidiStreamingServer[uploadpb.PutRequest, uploadpb.PutResponse]) error {
	ctx := stream.Context()
	leave, err := enter(ctx, s.puts)
	if err != nil {
		return err
	}
	defer leave()
	id, err := s.receive(stream)
	if err != nil {
		return err
	}
	if !fromNode(ctx) {
		s.copy(ctx, id)
	}
	return stream.Send(&uploadpb.PutResponse{Id: id})
}

func (s *Service) receive(
	stream grpc.BidiStreamingServer[uploadpb.PutRequest, uploadpb.PutResponse],
) (id string, err error) {
	progress, stop := s.watch(stream.Context())
	defer stop()
	receive := func() (*uploadpb.PutRequest, error) {
		defer progress()
		return stream.Recv()
	}
	files, err := upload.ReceiveManifest(receive)
	if err != nil {
		return "", err
	}
	draft, err := s.cfg.Folders.Receive(files)
	if err != nil {
		return "", err
	}
	defer draft.Close()
	if err := stream.Send(&uploadpb.PutResponse{Missing: draft.Missing}); err != nil {
		return "", err
	}
	contents, err := upload.NewReader(func() ([]byte, error) {
		message, err := receive()
		return message.GetZstd(), err
	})
	if err != nil {
		return "", err
	}
	return draft.Complete(contents)
}

// Get sends a folder, which may be on another node.
func (s *Service) Get(req *uploadpb.GetRequest, stream grpc.ServerStreamingServer[uploadpb.GetResponse]) error {
	ctx := stream.Context()
	if attempt := call.From(ctx).Attempt; attempt != nil {
		job := s.cfg.State.Read().Job(attempt.GetJobId())
		if job.GetSpec().GetUploadId() != req.GetId() {
			return errs.New(errs.PermissionDenied,
				"job %s may only read the directory that it was submitted with", attempt.GetJobId())
		}
	}
	if call.From(ctx).Scope.LimitedToWorkspaces() { // Nothing records for which workspace a folder was sent.
		return errs.New(errs.PermissionDenied, "a token that is limited to workspaces may not download directories")
	}
	leave, err := enter(ctx, s.gets)
	if err != nil {
		return err
	}
	defer leave()
	progress, stop := s.watch(ctx)
	defer stop()
	send := func(part *uploadpb.GetResponse) error {
		defer progress()
		return stream.Send(part)
	}
	archive, err := s.cfg.Folders.Open(req.GetId())
	if errs.Is(err, errs.NotFound) && !fromNode(ctx) {
		return s.forward(ctx, req, send, err)
	}
	if err != nil {
		return err
	}
	defer archive.Close()
	return sendArchive(archive, send)
}
