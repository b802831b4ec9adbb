package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"waypoint/api/projectpb"
	"waypoint/client"
	"waypoint/fsm/state"
	"waypoint/test/harness"
)

const recoverObjects = 1_000_000

// measureRecover measures nodes that hold very much: how long one takes from
// its start until it serves current reads, compared with only reading its snapshot,
// and how much memory it has then.
func measureRecover(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	return fresh(ctx, shared, "recover", func(c *harness.Cluster) ([]row, error) {
		if _, err := harness.Deploy(ctx, c, benchProject); err != nil {
			return nil, err
		}
		if err := fillNodes(ctx, c, recoverObjects); err != nil {
			return nil, err
		}
		starts := row{
			name: fmt.Sprintf("recover: start of a node with %d objects, until it serves reads", recoverObjects),
			unit: "s", peer: "decoding its snapshot", bar: bar{ratioAtMost, 4},
		}
		resident := row{name: "recover: resident memory of it then, for each object", unit: "KiB", bar: bar{atMost, 1.2}}
		for _, n := range c.Nodes {
			decoding, err := decode(n)
			if err != nil {
				return nil, err
			}
			took, err := restart(ctx, c, n)
			if err != nil {
				return nil, err
			}
			use, err := harness.UsageOf(n.Pid())
			if err != nil {
				return nil, err
			}
			starts.samples = append(starts.samples, took.Seconds())
			starts.against = append(starts.against, decoding.Seconds())
			resident.samples = append(resident.samples, float64(use.Resident)/1024/recoverObjects)
		}
		return []row{starts, resident}, nil
	})
}

// fillNodes stops all nodes, fills their data and starts them again.
func fillNodes(ctx context.Context, c *harness.Cluster, count int) error {
	ending, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	args := []string{fillCommand, strconv.Itoa(count)}
	for _, n := range c.Nodes {
		if err := n.Terminate(ending); err != nil {
			return err
		}
		args = append(args, filepath.Join(n.Data, "raft"))
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("fill the nodes: %w", err)
	}
	var starting sync.WaitGroup
	failed := make([]error, len(c.Nodes))
	for i, n := range c.Nodes { // none is ready without another
		starting.Go(func() { failed[i] = n.Start(ctx) })
	}
	starting.Wait()
	return errors.Join(failed...)
}

// decode measures how long it takes to read a node's newest snapshot from disk and to
// decode and check all rows, without keeping them.
func decode(n *harness.Node) (time.Duration, error) {
	snapshots, err := raft.NewFileSnapshotStore(filepath.Join(n.Data, "raft"), 1, io.Discard)
	if err != nil {
		return 0, err
	}
	list, err := snapshots.List()
	if err != nil || len(list) == 0 {
		return 0, errors.Join(fmt.Errorf("%s has no snapshot", n.Data), err)
	}
	_, file, err := snapshots.Open(list[0].ID)
	if err != nil {
		return 0, err
	}
	defer file.Close()
	start := time.Now()
	err = state.VerifySnapshot(file)
	return time.Since(start), err
}

// restart stops a node and measures its start, until it has answered a current
// read itself.
func restart(ctx context.Context, c *harness.Cluster, n *harness.Node) (time.Duration, error) {
	ending, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := n.Terminate(ending); err != nil {
		return 0, err
	}
	start := time.Now()
	if err := n.Start(ctx); err != nil {
		return 0, err
	}
	conn, err := client.New(client.Config{Addrs: []string{n.Addr}, CA: c.CA, Token: c.Token})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	_, err = projectpb.NewProjectServiceClient(conn.Conn()).GetProject(ctx, &projectpb.GetProjectRequest{Name: benchProject})
	return time.Since(start), err
}
