//go:build linux && faults

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/configpb"
	"waypoint/client"
	"waypoint/test/faults/disk"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// diskProjects share the variables: those of one project cannot fill a file of the log.
func diskProjects() []string { return []string{"disk1", "disk2", "disk3"} }

// diskNode is one node whose data directory is on a disk with injected faults.
type diskNode struct {
	t     *testing.T
	c     *harness.Cluster
	disk  *disk.Disk
	conn  *client.Client
	acked []string
	size  int // bytes of a value
}

func startOnDisk(t *testing.T, logStore string) *diskNode {
	t.Helper()
	bin, err := filepath.Abs("../../bin")
	must.NoError(t, err)
	s := &diskNode{t: t, size: 2 << 10, c: harness.New(bin, t.TempDir())}
	s.c.AnyPort = true
	s.c.NodeArgs = func(int) []string { return []string{"-log-store=" + logStore} }
	front := filepath.Join(s.c.Dir, "n1")
	must.NoError(t, os.Mkdir(front, 0o700))
	if s.disk, err = disk.Mount(front, t.TempDir()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.disk.Unmount(); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() {
		s.disk.Hang(false)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if err := s.c.Close(ctx); err != nil {
			t.Error(err)
		}
		if t.Failed() && len(s.c.Nodes) > 0 {
			t.Logf("the last lines of the node:\n%s", s.c.Nodes[0].LastLog(50))
		}
	})
	must.NoError(t, s.c.StartFirst(t.Context()))
	for _, project := range diskProjects() {
		_, err := s.c.Run(t.Context(), "project", "apply", project)
		must.NoError(t, err)
	}
	if s.conn, err = s.c.Dial(0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.conn.Close() })
	return s
}

// write sets one more variable and notes its name if that was acknowledged.
func (s *diskNode) write(limit time.Duration) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), limit)
	defer cancel()
	name := fmt.Sprintf("V%d", len(s.acked))
	_, err := configpb.NewConfigClient(s.conn.Conn()).Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: diskProjects()[len(s.acked)%len(diskProjects())]}, Name: name, Value: strings.Repeat("v", s.size)},
	}})
	if err == nil {
		s.acked = append(s.acked, name)
	}
	return err
}

// writeMany returns how long the quickest of n writes took.
func (s *diskNode) writeMany(n int) time.Duration {
	s.t.Helper()
	best := time.Hour
	for range n {
		began := time.Now()
		must.NoError(s.t, s.write(30*time.Second))
		best = min(best, time.Since(began))
	}
	return best
}

// awaitExit writes until the node has exited, and checks its last log lines.
func (s *diskNode) awaitExit(says ...string) {
	s.t.Helper()
	node := s.c.Nodes[0]
	if err := harness.Until(s.t.Context(), time.Minute, func() error {
		for i := 0; i < 20 && node.Running(); i++ {
			_ = s.write(2 * time.Second) // some may yet be acknowledged
		}
		if node.Running() {
			return errors.New("the node still runs")
		}
		return nil
	}); err != nil {
		s.t.Fatal(err)
	}
	last := node.LastLog(3)
	for _, text := range says {
		if !strings.Contains(last, text) {
			s.t.Errorf("the node does not log %q before it exits:\n%s", text, last)
		}
	}
}

// restart starts the node again and checks that every acknowledged write is there.
func (s *diskNode) restart() {
	s.t.Helper()
	must.NoError(s.t, s.c.Nodes[0].Start(s.t.Context()))
	var out string
	for _, project := range diskProjects() {
		list, err := s.c.Run(s.t.Context(), "config", "get", "-project="+project, "-json")
		must.NoError(s.t, err)
		out += list
	}
	for _, name := range s.acked {
		if !strings.Contains(out, `"`+name+`"`) {
			s.t.Errorf("the acknowledged write of %s is lost", name)
		}
	}
	s.t.Logf("%d acknowledged writes are there", len(s.acked))
	s.writeMany(3)
}

func TestANodeOnASlowDiskIsSlow(t *testing.T) {
	const delay = 100 * time.Millisecond
	s := startOnDisk(t, "wal")
	quick := s.writeMany(5)
	s.disk.SetDelay(delay)
	slow := s.writeMany(5)
	s.disk.SetDelay(0)
	t.Logf("a write took %v, with %v more for each access %v", quick, delay, slow)
	if slow < delay {
		t.Errorf("a write took %v though each access to the disk takes %v", slow, delay)
	}
	s.writeMany(5)
	if !s.c.Nodes[0].Running() {
		t.Error("the node has ended")
	}
}

// After a failed fsync the kernel may report the next one as successful although
// the data is lost: the node must exit at the first failure.
func TestTheFirstSyncThatFailsEndsTheNode(t *testing.T) {
	s := startOnDisk(t, "wal")
	s.writeMany(20)
	s.disk.FailSync(true)
	s.awaitExit("append to the Raft log", "input/output error")
	if n := s.disk.Refused(); n != 1 {
		t.Errorf("the node called fsync %d times on a disk that fails", n)
	}
	s.disk.FailSync(false)
	s.restart()
}

func TestAFullDiskEndsTheNodeAndLosesNothing(t *testing.T) {
	for _, logStore := range []string{"bolt", "wal"} {
		t.Run(logStore, func(t *testing.T) {
			s := startOnDisk(t, logStore)
			s.writeMany(20)
			s.size = 60 << 10 // the WAL's preallocated file has space for some of these
			s.disk.Full(true)
			s.awaitExit("no space left on device")
			if err := s.c.Nodes[0].Start(t.Context()); err == nil {
				t.Error("the node starts on a full disk")
			}
			s.awaitExit("no space left on device", "nothing is lost")
			s.disk.Full(false)
			s.restart()
		})
	}
}

// A node whose disk hangs must not stay leader.
func TestADiskThatHangsEndsTheNode(t *testing.T) {
	s := startOnDisk(t, "wal")
	s.writeMany(20)
	s.disk.Hang(true)
	_ = s.write(time.Second)
	reported := func() error {
		if last := s.c.Nodes[0].LastLog(20); !strings.Contains(last, "the disk did not answer within") {
			return fmt.Errorf("the node does not log that its disk hangs:\n%s", last)
		}
		return nil
	}
	if err := harness.Until(t.Context(), time.Minute, reported); err != nil {
		t.Error(err)
	}
	s.disk.Hang(false)
	s.awaitExit("the disk did not answer within")
	s.restart()
}
