package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"waypoint/test/harness"
)

// system is a cluster that a benchmark puts load on: ours or the peer's.
type system interface {
	name() string
	// generator prepares a process that puts load on the cluster. Its first client
	// talks to the leader.
	generator(ctx context.Context, l load) (*exec.Cmd, error)
	// processes returns the ids of the nodes' processes, the leader's first.
	processes(ctx context.Context) ([]int, error)
	// stopLeader ends the leader's process with a signal and waits for it. It
	// returns how to start it again and wait until every node is healthy.
	stopLeader(ctx context.Context, how syscall.Signal) (stoppedNode, error)
}

// stoppedNode is a node whose process has been ended.
type stoppedNode struct {
	at    time.Time // when the signal was sent
	again func(context.Context) error
}

// load is the configuration of a load generator.
type load struct {
	clients int
	op      string // "put", "get" or "probe": see load.go
	last    time.Duration
}

// figures are what a round of load gives.
type figures struct {
	Count   int     `json:"count"`   // calls that were answered
	Seconds float64 `json:"seconds"` // that they took together
	CPU     float64 `json:"cpu"`     // seconds of the generator's process, user and system
	Median  float64 `json:"median"`  // of the calls' times, in milliseconds
	P99     float64 `json:"p99"`

	nodes []time.Duration // CPU of each node meanwhile, the leader's first
}

// generator is a running process that puts load on a cluster.
type generator struct {
	cmd    *exec.Cmd
	stderr strings.Builder
	out    *json.Decoder
}

// begin starts a generator and returns when all its clients are connected and
// have written once.
func begin(ctx context.Context, s system, l load) (*generator, error) {
	cmd, err := s.generator(ctx, l)
	if err != nil {
		return nil, err
	}
	g := &generator{cmd: cmd}
	g.cmd.Stderr = &g.stderr
	g.cmd.Cancel = func() error { return g.cmd.Process.Signal(syscall.SIGTERM) }
	g.cmd.WaitDelay = 5 * time.Second
	stdout, err := g.cmd.StdoutPipe()
	if err == nil {
		err = g.cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	g.out = json.NewDecoder(bufio.NewReader(stdout))
	var first struct{ Begin bool }
	if err := g.out.Decode(&first); err != nil || !first.Begin {
		return nil, errors.Join(fmt.Errorf("load on %s did not begin: %v", s.name(), err), g.end())
	}
	return g, nil
}

// signal sends a signal to the process, unless end has waited for it.
func (g *generator) signal(which syscall.Signal) {
	_ = g.cmd.Process.Signal(which) // it may have ended by itself
}

// end waits for the process, whose output must have been read.
func (g *generator) end() error {
	if err := g.cmd.Wait(); err != nil {
		return fmt.Errorf("%w\n%s", err, g.stderr.String())
	}
	return nil
}

// round puts load on a cluster once.
func round(ctx context.Context, s system, l load) (figures, error) {
	var f figures
	pids, err := processes(ctx, s)
	if err != nil {
		return f, err
	}
	g, err := begin(ctx, s, l)
	if err != nil {
		return f, err
	}
	before, err := cpuOf(pids)
	if err != nil {
		return f, errors.Join(err, g.end())
	}
	if err := g.out.Decode(&f); err != nil && !errors.Is(err, io.EOF) {
		return f, errors.Join(err, g.end())
	}
	after, err := cpuOf(pids)
	for i := range after {
		f.nodes = append(f.nodes, after[i]-before[i])
	}
	if err := errors.Join(err, g.end()); err != nil {
		return f, fmt.Errorf("load on %s: %w", s.name(), err)
	}
	return f, nil
}

// processes returns the ids of a system's processes, once it has a leader.
func processes(ctx context.Context, s system) (pids []int, err error) {
	err = harness.Until(ctx, 10*time.Second, func() (err error) {
		pids, err = s.processes(ctx)
		return err
	})
	return pids, err
}

// cpuOf reads what processes have used so far, user and system.
func cpuOf(pids []int) ([]time.Duration, error) {
	used := make([]time.Duration, 0, len(pids))
	for _, pid := range pids {
		u, err := harness.UsageOf(pid)
		if err != nil {
			return nil, err
		}
		used = append(used, u.CPU)
	}
	return used, nil
}
