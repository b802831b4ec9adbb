//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"waypoint/api/projectpb"
	"waypoint/client"
	"waypoint/test/harness"
)

// disasters are the faults from which a cluster recovers only with an operator's help.
func disasters() []fault {
	return []fault{
		{name: "majority lost", begin: loseMajority, slow: true, alone: true},
		{name: "most clocks jump", begin: jumpMostClocks, slow: true, alone: true},
	}
}

// loseMajority ends all nodes but the leader, which has every acknowledged write, and
// recovers the cluster from that one. The others come back with their old data: first at
// their old addresses, and again at others when new nodes have replaced them.
func loseMajority(ctx context.Context, s *injection) (healFunc, error) {
	var left *harness.Node
	err := harness.Until(ctx, 30*time.Second, func() (err error) {
		left, err = s.cluster.Leader(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("find the leader: %w", err)
	}
	lost := slices.DeleteFunc(slices.Clone(s.members()), func(n *harness.Node) bool { return n == left })
	s.timeline.note("lose all nodes but %s", left.Name)
	for _, n := range lost {
		n.Signal(syscall.SIGKILL)
	}
	for _, n := range lost {
		<-n.Ended()
	}
	harness.Pause(ctx, s.between(0, 5*time.Second))
	if err := s.recoverFrom(ctx, left); err != nil {
		return nil, err
	}
	if err := s.comeBack(ctx, lost); err != nil {
		return nil, err
	}
	var old []*harness.Node
	for _, n := range lost {
		o, err := s.keepOld(ctx, n)
		if err != nil {
			return nil, err
		}
		old = append(old, o)
		if err := s.replace(ctx, n); err != nil {
			return nil, err
		}
	}
	return nil, s.comeBack(ctx, old)
}

// recoverFrom makes a cluster of one node.
func (w *testbed) recoverFrom(ctx context.Context, n *harness.Node) error {
	if err := terminate(ctx, n); err != nil {
		return err
	}
	w.timeline.note("recover the cluster from %s", n.Name)
	same := *w.cluster
	same.Bin = n.Bin // an older release would refuse the state
	if _, err := same.Run(ctx, "server", "recover", "-data-dir="+n.Data, "-yes"); err != nil {
		return err
	}
	return n.Start(ctx)
}

// keepOld returns a node that has the data of n, which does not run, and listens on other
// ports of the same host.
func (w *testbed) keepOld(ctx context.Context, n *harness.Node) (*harness.Node, error) {
	old := *n
	old.Data, old.Log = filepath.Join(w.dir, "old "+n.Name), n.Log+".old"
	for _, addr := range []*string{&old.Addr, &old.Gossip, &old.HTTP, &old.URL} {
		*addr = strings.Replace(*addr, ":97", ":98", 1)
	}
	if err := os.RemoveAll(old.Data); err != nil {
		return nil, err
	}
	if out, err := exec.CommandContext(ctx, "cp", "-a", n.Data, old.Data).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("copy the data of %s: %w: %s", n.Name, err, out)
	}
	return &old, nil
}

// comeBack starts nodes that were lost before the cluster was recovered. They must exit, and
// must not accept a change from a client that has never seen the recovered cluster.
func (w *testbed) comeBack(ctx context.Context, lost []*harness.Node) error {
	var addrs []string
	var starts []healFunc
	for _, n := range lost {
		addrs = append(addrs, n.Addr)
		starts = append(starts, func(ctx context.Context) error {
			w.timeline.note("%s comes back with its old data, at %s", n.Name, n.Addr)
			if err := n.Start(ctx); err != nil && n.Running() { // it may find out before it is ready
				return err
			}
			return w.awaitExit(ctx, n, "the cluster was recovered without this node")
		})
	}
	writing, stop := context.WithCancel(ctx)
	defer stop()
	accepted := make(chan error, 1)
	name := fmt.Sprintf("late-%d", time.Now().UnixNano())
	go func() { accepted <- w.writeTo(writing, addrs, name) }()
	if err := healAll(ctx, starts); err != nil {
		return err
	}
	stop()
	if <-accepted != nil {
		return nil
	}
	if out, err := w.cluster.Run(ctx, "project", "list"); err != nil || !strings.Contains(out, name) {
		return errors.Join(err, errors.New("nodes that came back have accepted a change, which is lost"))
	}
	return nil
}

// writeTo makes a project through the nodes at addrs, and tries until ctx ends.
func (w *testbed) writeTo(ctx context.Context, addrs []string, project string) error {
	conn, err := client.New(client.Config{
		Addrs: addrs, CA: w.cluster.CA, Token: w.cluster.Token, Dial: w.host(harness.UserRole, 0).Dial,
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	for {
		_, err := projectpb.NewProjectServiceClient(conn.Conn()).ApplyProject(ctx,
			&projectpb.ApplyProjectRequest{Name: project}, grpc.WaitForReady(true))
		if err == nil || ctx.Err() != nil {
			return err
		}
		harness.Pause(ctx, 10*time.Millisecond)
	}
}
