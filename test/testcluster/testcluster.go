// Package testcluster runs a cluster of agents in the process of a test. It must
// not know what a test does with them. Package harness runs a cluster of separate
// processes, which can be killed.
package testcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent"
	"waypoint/api/clusterpb"
	"waypoint/client"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/loopback"
)

// startLimit bounds how long a node takes to be ready, and all nodes to vote.
const startLimit = time.Minute

// Cluster is a set of agents. Dir must be set before Start, Config and Logger may
// be.
type Cluster struct {
	Dir    string                         // each node's data directory is made in it
	Config agent.Config                   // what all nodes have in common
	Logger func(name string) hclog.Logger // nil: nothing is logged
	Nodes  []*Node
	CA     string // fingerprint, "sha256:..."
	Token  string // the first user token
}

// Start starts n nodes and returns when all of them vote. The caller calls Stop
// in any case.
func (c *Cluster) Start(ctx context.Context, n int) error {
	for i := range n {
		cfg := c.Config
		cfg.Name = fmt.Sprintf("n%d", i+1)
		cfg.DataDir = filepath.Join(c.Dir, cfg.Name)
		if cfg.Bootstrap = i == 0; !cfg.Bootstrap {
			var err error
			if cfg.JoinToken, err = c.joinToken(ctx); err != nil {
				return fmt.Errorf("make a join token: %w", err)
			}
		}
		node, err := c.run(ctx, cfg)
		if err != nil {
			return err
		}
		c.Nodes = append(c.Nodes, node)
		if err := node.AwaitReady(ctx); err != nil {
			return err
		}
		if i == 0 {
			c.CA, c.Token = node.Info().CAFingerprint, node.Info().UserToken
		}
	}
	return c.awaitVoters(ctx, n)
}

// run starts an agent. It has the timers for busy machines and listens on any
// port, unless cfg says otherwise.
func (c *Cluster) run(ctx context.Context, cfg agent.Config) (*Node, error) {
	cfg.Profile = cmp.Or(cfg.Profile, "wan")
	anyPort := loopback.AnyPort()
	for _, addr := range []*string{&cfg.Addr, &cfg.GossipAddr, &cfg.HTTP.Addr, &cfg.URL.Addr} {
		*addr = cmp.Or(*addr, anyPort)
	}
	logger := hclog.NewNullLogger()
	if c.Logger != nil {
		logger = c.Logger(cfg.Name)
	}
	a, err := agent.New(ctx, cfg, logger)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cfg.Name, err)
	}
	running, cancel := context.WithCancel(context.Background())
	n := &Node{Agent: a, Name: cfg.Name, DataDir: cfg.DataDir, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(n.ended)
		n.err = a.Run(running)
	}()
	return n, nil
}

// Restart starts the i-th node, which was stopped, from its data directory. It
// listens on other ports than before if addr and gossipAddr are empty.
func (c *Cluster) Restart(ctx context.Context, i int, addr, gossipAddr string) error {
	cfg := c.Config
	cfg.Name, cfg.DataDir, cfg.Addr, cfg.GossipAddr = c.Nodes[i].Name, c.Nodes[i].DataDir, addr, gossipAddr
	n, err := c.run(ctx, cfg)
	if err == nil {
		c.Nodes[i] = n
	}
	return err
}

// Stop stops all nodes and returns the errors that they ended with.
func (c *Cluster) Stop() error {
	for _, n := range c.Nodes {
		n.cancel()
	}
	var failures error
	for _, n := range c.Nodes {
		failures = errors.Join(failures, n.Stop())
	}
	return failures
}

// Addrs lists the addresses of all nodes.
func (c *Cluster) Addrs() []string {
	var addrs []string
	for _, n := range c.Nodes {
		addrs = append(addrs, n.Info().Addr)
	}
	return addrs
}

// Dial returns a client that uses only the nodes at addrs. The caller closes it.
func (c *Cluster) Dial(token string, addrs ...string) (*client.Client, error) {
	return client.New(client.Config{Addrs: addrs, CA: c.CA, Token: token, Logger: hclog.NewNullLogger()})
}

func (c *Cluster) joinToken(ctx context.Context) (string, error) {
	conn, err := c.Dial(c.Token, c.Addrs()[0])
	if err != nil {
		return "", err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(startLimit))
	defer cancel()
	reply, err := token.CreateJoin(ctx, clusterpb.NewClusterClient(conn.Conn()), &clusterpb.CreateJoinTokenRequest{})
	return reply.GetText(), err
}

// awaitVoters returns when n nodes vote.
func (c *Cluster) awaitVoters(ctx context.Context, n int) error {
	conn, err := c.Dial(c.Token, c.Addrs()...)
	if err != nil {
		return err
	}
	defer conn.Close()
	return harness.Until(ctx, startLimit, func() error {
		ctx, cancel := context.WithTimeout(ctx, wait.Scaled(10*time.Second))
		defer cancel()
		reply, err := clusterpb.NewClusterClient(conn.Conn()).Members(ctx, &clusterpb.MembersRequest{})
		if err != nil {
			return err
		}
		voters := 0
		for _, m := range reply.GetMembers() {
			if m.GetSuffrage() == "voter" {
				voters++
			}
		}
		if voters != n {
			return fmt.Errorf("%d of %d nodes vote", voters, n)
		}
		return nil
	})
}
