package archiver

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/test/must"
	"waypoint/version"
)

// node is what the archiver of a test belongs to.
type node struct {
	Config
	t       *testing.T
	barrier error // of ReadBarrier
}

// newNode returns the only node of a cluster, which archives to a new folder every hour.
func newNode(t *testing.T) *node {
	store := state.New()
	entry := store.Begin()
	tx := entry.Command()
	tx.SetCluster("cluster", "epoch", 1)
	tx.Commit()
	entry.Commit(7, time.Unix(1_700_000_000, 0))
	ready := make(chan struct{})
	close(ready)
	n := &node{t: t}
	n.Config = Config{
		Settings:  Settings{Dir: filepath.Join(t.TempDir(), "archives"), Every: time.Hour, Keep: 3},
		ClusterID: "cluster", NodeName: "n1", Ready: ready, Now: time.Now, Logger: hclog.NewNullLogger(),
		ReadBarrier: func(context.Context) error { return n.barrier },
		Write:       func(w io.Writer) error { return archive.Write(w, store.Snapshot(), 3, version.Build()) },
		Position:    func() (place, nodes int) { return 0, 1 },
	}
	return n
}

// run runs an archiver for that time of a bubble, and returns its status before it stopped.
func (n *node) run(d time.Duration) (completed time.Time, problem string) {
	n.t.Helper()
	a := New(n.Config)
	ctx, stop := context.WithCancel(n.t.Context())
	ended := make(chan error)
	go func() { ended <- a.Run(ctx) }()
	<-time.After(d)
	synctest.Wait()
	status := a.Status()
	stop()
	if err := <-ended; err != nil {
		n.t.Error(err)
	}
	return status.GetCompletedAt().AsTime(), status.GetError()
}

// has compares the files in the folder, and checks the archives of this node.
func (n *node) has(want ...string) {
	n.t.Helper()
	entries, err := os.ReadDir(n.Dir)
	must.NoError(n.t, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
		if strings.HasSuffix(e.Name(), "Z-n1.snapshot") && strings.HasPrefix(e.Name(), "waypoint-cluster-") {
			n.restorable(filepath.Join(n.Dir, e.Name()))
		}
	}
	slices.Sort(want)
	if !slices.Equal(names, want) {
		n.t.Errorf("the folder has %q, want %q", names, want)
	}
}

func (n *node) restorable(path string) {
	n.t.Helper()
	file, err := os.Open(path)
	must.NoError(n.t, err)
	defer file.Close()
	info, err := file.Stat()
	must.NoError(n.t, err)
	a, err := archive.Open(file, info.Size())
	if err == nil {
		_, err = a.Load(version.Build())
	}
	if err != nil {
		n.t.Errorf("%s: %v", path, err)
	}
}

// at returns the name of the archive of that hour and minute.
func at(clock string) string { return "waypoint-cluster-20000101T" + clock + "00Z-n1.snapshot" }

func TestNewestArchivesOfTheNodeAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // at midnight
		n := newNode(t)
		n.run(4*time.Hour + 30*time.Minute)
		n.has(at("0200"), at("0300"), at("0400"))
		others := []string{"notes", "waypoint-cluster-19991231T000000Z-n2.snapshot", "waypoint-other-19991231T000000Z-n1.snapshot"}
		for _, name := range append(others, "."+at("0430")+".123.tmp") { // the last one is of a node that was killed
			must.NoError(t, os.WriteFile(filepath.Join(n.Dir, name), nil, 0o600))
		}

		n.run(10 * time.Minute) // a restart
		if completed, problem := n.run(10 * time.Minute); !completed.Equal(time.Date(2000, 1, 1, 4, 0, 0, 0, time.UTC)) || problem != "" {
			t.Errorf("after a restart, the newest archive is of %v, and the error %q", completed, problem)
		}
		n.run(20 * time.Minute)
		n.has(others[0], at("0300"), at("0400"), at("0500"), others[1], others[2])
	})
}

func TestNodesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.Position = func() (place, nodes int) { return 1, 3 }
		n.Every = 10 * time.Minute
		n.run(15 * time.Minute)
		n.has(at("0000"), "waypoint-cluster-20000101T000320Z-n1.snapshot", "waypoint-cluster-20000101T001320Z-n1.snapshot") // the first at once
	})
}

func TestArchiveThatTakesLongDoesNotDelayTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.Every = 2 * time.Minute
		n.ReadBarrier = func(context.Context) error {
			if time.Now().Minute() == 0 {
				<-time.After(150 * time.Second)
			}
			return nil
		}
		n.run(3 * time.Minute)
		n.has(at("0000"), "waypoint-cluster-20000101T000231Z-n1.snapshot")
	})
}

func TestArchivesFromTheFutureGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.run(90 * time.Minute)
		n.Now = func() time.Time { return time.Now().Add(-24 * time.Hour) }
		n.run(2 * time.Hour)
		n.has("waypoint-cluster-19991231T013000Z-n1.snapshot", "waypoint-cluster-19991231T020000Z-n1.snapshot", "waypoint-cluster-19991231T030000Z-n1.snapshot")
	})
}

func TestFailuresLeaveOldArchivesAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		n.Keep = 1
		n.run(time.Minute)
		write := n.Write
		for _, c := range []struct {
			name, want string
			fail       func()
		}{
			{"cut off", "no leader", func() { n.barrier = errs.New(errs.Unavailable, "no leader") }},
			{"full disk", "no space left on device", func() {
				n.Write = func(w io.Writer) error {
					if _, err := w.Write([]byte("waypoint")); err != nil {
						return err
					}
					return syscall.ENOSPC
				}
			}},
			{"damaged", "damaged or incomplete", func() {
				n.Write = func(w io.Writer) error {
					if err := write(w); err != nil {
						return err
					}
					_, err := w.Write([]byte{0})
					return err
				}
			}},
		} {
			c.fail()
			if _, problem := n.run(2 * time.Hour); !strings.Contains(problem, c.want) {
				t.Errorf("%s: the error is %q", c.name, problem)
			}
			n.has(at("0000"))
			n.barrier, n.Write = nil, write
		}
		if _, problem := n.run(time.Minute); problem != "" {
			t.Error(problem)
		}
		n.has(at("0601"))
	})
}

func TestCommandGetsEachArchiveUntilItSucceeds(t *testing.T) {
	n := newNode(t)
	calls := filepath.Join(t.TempDir(), "calls")
	program := filepath.Join(t.TempDir(), "send")
	script := "#!/bin/sh\necho \"$1\" \"$WAYPOINT_ARCHIVE\" >>" + calls + "\n[ \"$(wc -l <" + calls + ")\" -gt 1 ]\n"
	must.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	var log strings.Builder
	n.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
	n.Command = program
	a := New(n.Config)
	if err := a.update(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), "exit status 1") {
		t.Errorf("the first time: %v", err)
	}
	for range 2 {
		if err := a.update(t.Context(), time.Now()); err != nil {
			t.Error(err)
		}
	}
	path := a.folder.newest(time.Now()).path
	if got, err := os.ReadFile(calls); err != nil || string(got) != strings.Repeat(path+" "+path+"\n", 2) {
		t.Errorf("the command was called with:\n%s%v", got, err)
	}

	n.Command = `echo "sent $1" && test "$1" = "$WAYPOINT_ARCHIVE"`
	if err := New(n.Config).update(t.Context(), time.Now()); err != nil || !strings.Contains(log.String(), "sent "+path) {
		t.Errorf("a shell command: %v\n%s", err, log.String())
	}
}

func TestCommandThatHangsIsStopped(t *testing.T) {
	n := newNode(t)
	n.Every, n.Command = time.Second, "sleep 600; true"
	if err := New(n.Config).update(t.Context(), time.Now()); err == nil || !strings.Contains(err.Error(), "it took longer than 1s") {
		t.Errorf("the error is %v", err)
	}
}
