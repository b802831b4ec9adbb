// Package debug describes a server for a bug report: its views, metrics, log and profiles. It must not know the
// replicated state, and so cannot give away what users have stored there.
package debug

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"runtime/pprof"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"waypoint/api/debugpb"
	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/internal/token"
	"waypoint/rpc/call"
)

const (
	// maxCPUSeconds bounds a profile of the CPU.
	maxCPUSeconds = 60
	// maxText bounds a file of text in bytes, so that all files fit into one message.
	maxText = 3 << 20
)

// Source writes one file of text.
type Source struct {
	Name  string
	Write func(context.Context, io.Writer) error
}

// JSON returns a source for the message that get returns.
func JSON[M proto.Message](name string, get func(context.Context) (M, error)) Source {
	return Source{name, func(ctx context.Context, w io.Writer) error {
		message, err := get(ctx)
		if err != nil {
			return err
		}
		_, err = io.WriteString(w, protojson.Format(message))
		return err
	}}
}

// Config holds the dependencies of the service.
type Config struct {
	NodeID string
	// Peer returns a connection to another node.
	Peer func(nodeID string) (grpc.ClientConnInterface, error)
	// Sources come before the goroutines and the profiles.
	Sources []Source
}

// Service answers for package waypoint.debug.
type Service struct {
	debugpb.UnimplementedDebugServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { debugpb.RegisterDebugServiceServer(r, s) }

// Collect describes this node, or asks another one. A file that cannot be made has its error in its place.
func (s *Service) Collect(ctx context.Context, req *debugpb.CollectRequest) (*debugpb.CollectResponse, error) {
	if req.GetNodeId() == "" || req.GetCpuSeconds() > maxCPUSeconds {
		return nil, errs.New(errs.Invalid, "name a server, and profile its CPU for at most %d seconds", maxCPUSeconds)
	}
	if req.GetNodeId() != s.cfg.NodeID {
		return s.forward(ctx, req)
	}

	reply := &debugpb.CollectResponse{}
	for _, source := range s.cfg.Sources {
		reply.Files = append(reply.Files, textFile(ctx, source))
	}
	// This form has no arguments of functions, which might be parts of secrets.
	reply.Files = append(reply.Files, textFile(ctx, Source{"goroutines.txt", func(_ context.Context, w io.Writer) error {
		return pprof.Lookup("goroutine").WriteTo(w, 1)
	}}))

	// Profiles have only stacks and counts.
	reply.Files = append(reply.Files, file("heap.pprof", pprof.WriteHeapProfile))
	if duration := time.Duration(req.GetCpuSeconds()) * time.Second; duration > 0 {
		reply.Files = append(reply.Files, file("cpu.pprof", func(w io.Writer) error { return profileCPU(ctx, w, duration) }))
	}
	return reply, nil
}

func (s *Service) forward(ctx context.Context, req *debugpb.CollectRequest) (*debugpb.CollectResponse, error) {
	if call.From(ctx).NodeID != "" {
		return nil, errs.New(errs.Invalid, "a node asks only the node itself")
	}
	conn, err := s.cfg.Peer(req.GetNodeId())
	if err != nil {
		return nil, err
	}

	reply, err := debugpb.NewDebugServiceClient(conn).Collect(ctx, req)
	if err != nil {
		// With Unavailable, the client would take this node for the one that has failed.
		return nil, errs.New(errs.Conflict, "another server cannot ask it: %s", errs.FromStatus(err).Error())
	}
	return reply, nil
}

func profileCPU(ctx context.Context, w io.Writer, duration time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	return task.Sleep(ctx, duration)
}

func file(name string, write func(io.Writer) error) *debugpb.File {
	var content bytes.Buffer
	if err := write(&content); err != nil {
		return &debugpb.File{Name: name, Error: redact(err.Error())}
	}
	return &debugpb.File{Name: name, Content: content.Bytes()}
}

func textFile(ctx context.Context, source Source) *debugpb.File {
	f := file(source.Name, func(w io.Writer) error { return source.Write(ctx, w) })
	f.Content = []byte(redact(string(f.GetContent())))
	if len(f.GetContent()) > maxText {
		f.Content = append(f.GetContent()[:maxText], "\n[The rest is left out.]\n"...)
	}
	return f
}

var (
	joinToken = regexp.MustCompile(`wpj_[\w.-]+`)
	// anyURL has the scheme and the host as groups. Passwords, paths and queries of webhooks and drains are secrets.
	anyURL = regexp.MustCompile(`([a-z][a-z0-9+]*://)(?:[^\s"/]*@)?([^\s"\\/?#]*)[^\s"\\]*`)
)

// redact removes what a server does not mean to log, but what the errors of other programs may quote.
func redact(text string) string {
	text = token.Mask(text)
	text = joinToken.ReplaceAllString(text, "wpj_***")
	return anyURL.ReplaceAllString(text, "$1$2")
}
