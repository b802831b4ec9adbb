package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"waypoint/test/faults/network"
	"waypoint/test/harness"
)

const (
	// faultLasts is longer than any of the timeouts with which a client or a server might notice a fault.
	faultLasts = 6 * time.Second
	// clientsLimit ends the wait for an instance or a runner that never leaves its server.
	clientsLimit = time.Minute
)

// partialFault is a way in which a server fails although it runs. begin returns the function that ends the fault.
type partialFault struct {
	name        string
	hitsLeaders bool // as well as followers
	begin       func(l *lan, victim, leader server) (end func())
}

// server is a process of either system.
type server struct {
	pid  int
	host *network.Host
}

func partialFaults() []partialFault {
	return []partialFault{
		{"a server hangs", true, func(_ *lan, victim, _ server) func() {
			_ = syscall.Kill(victim.pid, syscall.SIGSTOP) // A server that has ended fails the next step.
			return func() { _ = syscall.Kill(victim.pid, syscall.SIGCONT) }
		}},
		{"a server is cut off", true, func(l *lan, victim, _ server) func() { return l.cut(victim.host, l.servers...) }},
		{"a link to the leader is cut", false, func(l *lan, victim, leader server) func() { return l.cut(victim.host, leader.host) }},
	}
}

// lan has a host for each of three servers, which both systems share, and one for all clients.
type lan struct {
	*network.Network
	servers []*network.Host
	clients *network.Host
}

func (l *lan) cut(one *network.Host, others ...*network.Host) (undo func()) {
	return l.Disturb(network.Effect{Cut: true}, network.Both([]*network.Host{one}, others)...)
}

func (l *lan) host(role harness.Role, n int) harness.Host {
	if role == harness.NodeRole {
		return l.servers[n]
	}
	return l.clients
}

// find returns the leader of a system, and a follower.
func (l *lan) find(ctx context.Context, s system, pidsByHost []int) (leader, follower server, _ error) {
	pids, err := s.processes(ctx)
	if err != nil {
		return leader, follower, err
	}
	at := func(pid int) server { return server{pid, l.servers[slices.Index(pidsByHost, pid)]} }
	return at(pids[0]), at(pids[1]), nil
}

// measurePartial measures how long clients wait while one server runs, but cannot help them.
func measurePartial(ctx context.Context, shared *harness.Cluster) (rows []row, err error) {
	l := &lan{}
	if l.Network, err = network.New(1); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	for _, name := range []string{"n1", "n2", "n3", "clients"} {
		if l.clients, err = l.Add(name); err != nil {
			return nil, err
		}
	}
	l.servers = l.Hosts()[:3]

	dir, err := os.MkdirTemp(shared.Dir, "partial")
	if err != nil {
		return nil, err
	}
	c := harness.New(shared.Bin, dir)
	c.Host = l.host
	defer func() { err = errors.Join(err, harness.Stop(c)) }()
	if err := c.Start(ctx, len(l.servers)); err != nil {
		return nil, err
	}

	if rows, err = l.measureWriters(ctx, c); err != nil {
		return rows, err
	}
	more, err := l.measureAttached(ctx, c)
	return append(rows, more...), err
}

// measureWriters gives each fault to both systems in turn. A sample is the longer wait of a follower's and the leader's fault.
func (l *lan) measureWriters(ctx context.Context, c *harness.Cluster) (rows []row, _ error) {
	if _, err := c.Run(ctx, "project", "apply", benchProject); err != nil {
		return nil, err
	}
	peer, err := startEtcd(ctx, c.Dir, filepath.Join("bin", "tools", "etcdload"), l.host)
	if err != nil {
		return nil, err
	}
	defer peer.stop()
	var ourPids, theirPids []int
	for i := range l.servers {
		ourPids, theirPids = append(ourPids, c.Nodes[i].Pid()), append(theirPids, peer.members[i].cmd.Process.Pid)
	}

	for _, fault := range partialFaults() {
		var seen comparison
		for range rounds {
			if err := l.disturbWriters(ctx, &seen.ours, own{c}, ourPids, fault); err != nil {
				return rows, fmt.Errorf("%s: %w", fault.name, err)
			}
			if err := l.disturbWriters(ctx, &seen.theirs, peer, theirPids, fault); err != nil {
				return rows, fmt.Errorf("%s, in etcd: %w", fault.name, err)
			}
			if err := errors.Join(own{c}.await(ctx), peer.await(ctx)); err != nil {
				return rows, err
			}
		}
		rows = append(rows, seen.rows(fault.name, peer.name(), bar{ratioAtMost, 1})...)
	}
	return rows, nil
}

// recovering is a system that can say when all of its servers work.
type recovering interface {
	system
	await(context.Context) error
}

func (l *lan) disturbWriters(ctx context.Context, into *outages, s recovering, pids []int, fault partialFault) error {
	var seen outages
	for _, hitsLeader := range slices.Compact([]bool{false, fault.hitsLeaders}) {
		if err := s.await(ctx); err != nil {
			return err
		}
		err := seen.measure(ctx, s, func() (stoppedNode, error) {
			leader, victim, err := l.find(ctx, s, pids)
			if err != nil {
				return stoppedNode{}, err
			}
			if hitsLeader {
				victim = leader
			}
			hit := stoppedNode{at: time.Now()}
			end := fault.begin(l, victim, leader)
			hit.again = func(context.Context) error { end(); return nil }
			return hit, harness.Pause(ctx, faultLasts)
		})
		if err != nil {
			return err
		}
	}
	into.wait = append(into.wait, slices.Max(seen.wait))
	into.failed = append(into.failed, slices.Max(seen.failed))
	return nil
}
