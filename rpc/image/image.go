// Package image passes container images on between the registries of runners. Each registry offers
// to answer requests on a few streams to its home node; a node sends a request first to the registries
// that are connected to it, then to the other nodes. The nodes keep nothing of the images.
package image

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/deploymentpb"
	"waypoint/api/imagepb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/rpc/call"
	"waypoint/rpc/session/attach"
)

// Config holds the dependencies of the service.
type Config struct {
	State  *call.State
	NodeID string
	// Peer returns a connection to another node.
	Peer   func(nodeID string) (grpc.ClientConnInterface, error)
	Logger hclog.Logger
	// Silence is how long a transfer may make no progress before it is ended. Default: 30 s.
	Silence time.Duration
	// Patience is how long to wait for one registry or node before the next one is asked too. Default: 1 s.
	Patience time.Duration
}

// Service answers for package waypoint.image.
type Service struct {
	imagepb.UnimplementedImageServiceServer
	cfg    Config
	offers offers
	life   *attach.Lifetime // ends the streams of the offers
}

// New returns the service. Run ends its streams.
func New(cfg Config) *Service {
	cfg.Silence = cmp.Or(cfg.Silence, 30*time.Second)
	cfg.Patience = cmp.Or(cfg.Patience, time.Second)
	return &Service{cfg: cfg, offers: newOffers(), life: attach.NewLifetime(cfg.Logger)}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { imagepb.RegisterImageServiceServer(r, s) }

// Run ends the streams of registries when ctx ends, so that they continue at another node.
func (s *Service) Run(ctx context.Context) error {
	<-ctx.Done()
	s.life.Close()
	return nil
}

// Provide keeps the stream of a registry open until it ends. Calls of Get and Copy send their requests on it.
func (s *Service) Provide(stream grpc.BidiStreamingServer[imagepb.Offer, imagepb.Request]) error {
	ctx := stream.Context()
	leave, err := s.life.Join(call.From(ctx).End)
	if err != nil {
		return err
	}
	defer leave()
	timedOut := errs.New(errs.Deadline, "no first message within %s", s.cfg.Silence)
	_, stop := call.From(ctx).EndIfSilent(s.cfg.Silence, timedOut)
	first, err := stream.Recv()
	stop()
	if err != nil {
		return err
	}
	o := &offer{registry: first.GetRegistry(), copies: first.GetCopies(), stream: stream}
	if err := s.offers.add(o); err != nil {
		return err
	}
	defer s.offers.remove(o)
	<-ctx.Done()
	return context.Cause(ctx)
}

// Get sends a blob.
func (s *Service) Get(req *imagepb.Request, stream grpc.ServerStreamingServer[imagepb.Part]) error {
	return s.answer(req, stream, false)
}

// Copy asks another registry to keep a copy of an image.
func (s *Service) Copy(req *imagepb.Request, stream grpc.ServerStreamingServer[imagepb.Part]) error {
	return s.answer(req, stream, true)
}

// InUse returns which images are in use.
func (s *Service) InUse(ctx context.Context, req *imagepb.InUseRequest) (*imagepb.InUseResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &imagepb.InUseResponse{}
	list, next, err := call.Page(req, tx.Deployments(nil, false, call.PageLimit(req)), call.Same)
	if err != nil {
		return nil, err
	}
	reply.NextPageToken = next
	if next == "" {
		for _, name := range state.KeptImages(tx, "", "") {
			if _, digest, hasDigest := strings.Cut(name, "@"); hasDigest {
				reply.Digests = append(reply.Digests, digest)
			}
		}
		for _, c := range state.KeptCheckpoints(tx, "", "") {
			for _, app := range c.GetApps() {
				addSource(reply, tx.Recipe(app.GetDeploymentId()).GetOrigin())
			}
		}
	}
	for _, d := range list {
		addSource(reply, tx.Recipe(d.GetId()).GetOrigin())
		reply.Deployments = append(reply.Deployments, d.GetId())
		if digest := tx.Artifact(d.GetArtifactId()).GetImage().GetDigest(); digest != "" {
			reply.Digests = append(reply.Digests, digest)
		}
	}
	slices.Sort(reply.Sources)
	reply.Sources = slices.Compact(reply.Sources)
	return reply, nil
}

// addSource adds the build of a tag to a reply, if it has come from a registry. The origin may be nil.
func addSource(reply *imagepb.InUseResponse, origin *deploymentpb.Origin) {
	if origin.GetName() != "" && origin.GetDigest() != "" && origin.GetPullPolicy() != "never" {
		reply.Sources = append(reply.Sources, origin.GetName()+"@"+origin.GetDigest())
	}
}

const digestSize = len("sha256:") + 64

func (s *Service) answer(req *imagepb.Request, stream grpc.ServerStreamingServer[imagepb.Part], copies bool) error {
	if len(req.GetDigest()) != digestSize {
		return errs.New(errs.Invalid, "%.100q is not the SHA-256 digest of an image or layer", req.GetDigest())
	}
	ctx := stream.Context()
	// No error here is errs.Unavailable, because the caller would blame this node and leave it.
	stalled := errs.New(errs.Conflict, "the transfer has made no progress for %s: try again", s.cfg.Silence)
	progress, stop := call.From(ctx).EndIfSilent(s.cfg.Silence, stalled)
	defer stop()
	sources := s.registries(req, copies)
	if call.From(ctx).Caller != policypb.Caller_CALLER_NODE {
		sources = append(sources, s.nodes(ctx, req, copies)...)
	}
	return s.sendFirstAnswer(ctx, sources, func(part *imagepb.Part) error {
		defer progress()
		return stream.Send(part)
	})
}
