package cli

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"

	"waypoint/agent"
	"waypoint/client"
	"waypoint/cluster"
	"waypoint/errs"
	"waypoint/internal/collector"
	"waypoint/protocol"
	"waypoint/runner"
)

// liveConn is a connection through package client.
type liveConn struct {
	grpc.ClientConnInterface
	*client.Client
}

func dial(t Target) (Conn, error) {
	c, err := newClient(t, false, nil)
	if err != nil {
		return nil, err
	}
	return liveConn{ClientConnInterface: c.Conn(), Client: c.Client}, nil
}

// newClient returns a client for a command, or for a runner that runs as a service.
func newClient(t Target, isService bool, logger hclog.Logger) (*pinningClient, error) {
	c, err := client.New(client.Config{
		Addrs:    t.Addrs,
		Discover: func() []string { return t.Learned },
		CA:       t.CA,
		Token:    t.Token,
		Spread:   isService,
		Probe:    true,
		Stay:     t.Stay,
		Bulk:     t.Bulk,
		Logger:   logger,
	})
	return &pinningClient{Client: c, pin: CAFingerprint(t.CA)}, err
}

// nodeConn is a connection to one node that authenticates with that node's own
// certificate.
type nodeConn struct {
	*grpc.ClientConn
	addr string
}

func dialAsNode(dataDir string) (Conn, error) {
	config, addr, err := cluster.LocalCredentials(dataDir)
	if err != nil {
		return nil, err
	}
	withTLS := grpc.WithTransportCredentials(credentials.NewTLS(config))
	cc, err := grpc.NewClient("passthrough:///"+addr, withTLS, grpc.WithNoProxy())
	if err != nil {
		return nil, fmt.Errorf("connect to the node at %s: %w", addr, err)
	}
	return nodeConn{ClientConn: cc, addr: addr}, nil
}

func (n nodeConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	// There is no request id: the node creates one from the cluster's time.
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
	err := n.ClientConn.Invoke(ctx, method, args, reply, opts...)
	if !errs.Answered(err) && errs.Is(err, errs.Unavailable) {
		return errs.New(errs.Unavailable, "the node at %s is not responding; start it and try again: %w",
			n.addr, errs.FromStatus(err))
	}
	return errs.FromStatus(err)
}

func (n nodeConn) Current() string { return n.addr }

func (n nodeConn) Avoid(string) {}

// liveRunner is a runner that owns its connection.
type liveRunner struct {
	*runner.Runner
	client *pinningClient
}

func newRunner(t Target, cfg runner.Config) (Runner, error) {
	c, err := newClient(t, !cfg.Local, cfg.Logger)
	if err != nil {
		return nil, err
	}
	cfg.Client = c
	return liveRunner{Runner: runner.New(cfg), client: c}, nil
}

func (r liveRunner) Run(ctx context.Context) error {
	defer r.client.Close()
	return r.Runner.Run(ctx)
}

// pacedNode is a node that adapts GOGC to its load.
type pacedNode struct {
	*agent.Agent
	pace *collector.Pace
}

// fatalExitDelay is how long a node may take to shut down after its disk has failed, before the process exits anyway.
// Without this limit, a node that writes its own log to the failed disk would hang.
const fatalExitDelay = 30 * time.Second

func newNode(ctx context.Context, cfg agent.Config, logger hclog.Logger) (Node, error) {
	cfg.Fatal = func(error) {
		time.AfterFunc(fatalExitDelay, func() { os.Exit(ExitFailure) })
	}
	pace := collector.Starting()
	a, err := agent.New(ctx, cfg, logger)
	if err != nil {
		return nil, err
	}
	return pacedNode{Agent: a, pace: pace}, nil
}

// Run runs the node.
func (n pacedNode) Run(ctx context.Context) error {
	pacing, stop := context.WithCancel(ctx)
	var pacer sync.WaitGroup
	pacer.Go(func() { _ = n.pace.Run(pacing, n.Ready()) }) // Run ends only when its context does.
	defer pacer.Wait()
	defer stop()
	return n.Agent.Run(ctx)
}
