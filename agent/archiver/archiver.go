// Package archiver saves a snapshot archive of the cluster at each interval, keeps the
// newest ones in a folder, and runs a command with each, such as one that sends it away.
// It must not know how the other nodes do that, nor Raft.
//
// An archive gets its name, waypoint-CLUSTER-TIME-SERVER.snapshot, only after it was read back.
package archiver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/clusterpb"
	"waypoint/internal/headtail"
	"waypoint/internal/subprocess"
	"waypoint/internal/task"
)

const (
	// recheck is the longest time between two looks at the folder, and so until what has
	// failed is tried again.
	recheck = 5 * time.Minute
	// commandLimit is the longest time that the command may take.
	commandLimit = time.Hour
	// maxOutput bounds the output of the command in the log, in bytes.
	maxOutput = 8 << 10
)

// Settings are what an operator chooses.
type Settings struct {
	Dir   string        // of the archives; created if missing; empty: none are saved
	Every time.Duration // positive
	Keep  uint          // the newest archives of this node that stay in Dir; at least 1
	// Command is run with each archive. It is a program, which gets the path as its argument,
	// or, if it has a space, a shell command. Both find the path in WAYPOINT_ARCHIVE.
	Command string
}

// Config has the settings and what the archiver needs of its node.
type Config struct {
	Settings
	ClusterID string
	NodeName  string
	Ready     <-chan struct{} // closed when the node has caught up for the first time
	// ReadBarrier returns when the node's state is current.
	ReadBarrier func(ctx context.Context) error
	// Write writes an archive of the node's state.
	Write func(w io.Writer) error
	// Position returns the node's place among all nodes, from 0, and their number.
	Position func() (place, nodes int)
	Now      func() time.Time // the cluster's time
	Logger   hclog.Logger
}

// Archiver saves archives. Make it with New and run it once.
type Archiver struct {
	cfg    Config
	folder folder
	done   saved // the newest archive with which the command has succeeded

	mu     sync.Mutex
	status *clusterpb.ArchiveStatus
}

// New returns an archiver, which does nothing without a folder.
func New(cfg Config) *Archiver {
	a := &Archiver{cfg: cfg, folder: folder{cfg.Dir, cfg.ClusterID, cfg.NodeName}}
	if cfg.Dir != "" {
		a.status = &clusterpb.ArchiveStatus{Every: durationpb.New(cfg.Every)}
	}
	return a
}

// Status says how old the newest archive is, and what failed last. It returns nil if no
// archives are saved.
func (a *Archiver) Status() *clusterpb.ArchiveStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.status
}

// Run saves archives until ctx ends. It returns no errors: the node works without archives.
func (a *Archiver) Run(ctx context.Context) error {
	if a.cfg.Dir == "" {
		return nil
	}
	select {
	case <-a.cfg.Ready:
	case <-ctx.Done():
		return nil
	}
	for {
		now := a.cfg.Now()
		err := a.update(ctx, now)
		if ctx.Err() != nil {
			return nil
		}
		a.report(err)
		next := a.due(now).Add(a.cfg.Every) // may have passed meanwhile
		if task.Sleep(ctx, max(min(next.Sub(a.cfg.Now()), recheck), time.Second)) != nil {
			return nil
		}
	}
}

// update saves an archive if one is due, and runs the command with the newest one unless
// that has succeeded. After a restart the command runs again: the node may have ended
// before it was complete.
func (a *Archiver) update(ctx context.Context, now time.Time) (err error) {
	if a.folder.newest(now).at.Before(a.due(now)) {
		err = a.save(ctx, now)
	}
	newest := a.folder.newest(now)
	if newest.path == "" || newest == a.done {
		return err
	}
	if commandErr := a.runCommand(ctx, newest.path); commandErr != nil {
		return errors.Join(err, commandErr)
	}
	a.done = newest
	return err
}

// due returns the newest time at which this node was to save an archive. The nodes do so in
// turn, at equal distances.
func (a *Archiver) due(now time.Time) time.Time {
	place, nodes := a.cfg.Position()
	offset := a.cfg.Every * time.Duration(place) / time.Duration(nodes)
	return now.Add(-offset).Truncate(a.cfg.Every).Add(offset).Truncate(time.Second) // as in names
}

func (a *Archiver) save(ctx context.Context, now time.Time) error {
	// A node that is cut off would replace its archives by ones of the same old state.
	if err := a.cfg.ReadBarrier(ctx); err != nil {
		return fmt.Errorf("save snapshot archive: %w", err)
	}
	path, err := a.folder.save(ctx, now, a.cfg.Write)
	if err != nil {
		return fmt.Errorf("save snapshot archive: %w", err)
	}
	a.cfg.Logger.Info("saved a snapshot archive", "path", path)
	if err := a.folder.prune(now, a.cfg.Keep); err != nil {
		return fmt.Errorf("remove old snapshot archives: %w", err)
	}
	return nil
}

func (a *Archiver) runCommand(ctx context.Context, path string) error {
	if a.cfg.Command == "" {
		return nil
	}
	limit := min(a.cfg.Every, commandLimit)
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("it took longer than %s", limit))
	defer cancel()
	args := []string{a.cfg.Command, path}
	if strings.ContainsAny(a.cfg.Command, " \t\n") {
		args = []string{"sh", "-c", a.cfg.Command, "sh", path}
	}
	output := headtail.New(maxOutput)
	err := subprocess.Run(ctx, subprocess.Command{Args: args, Name: args[0], Env: map[string]string{"WAYPOINT_ARCHIVE": path}, Output: output})
	if text, _ := output.Bytes(maxOutput); len(text) > 0 {
		a.cfg.Logger.Info("output of archive_command", "output", strings.TrimSpace(string(text)))
	}
	if err != nil {
		return fmt.Errorf("run archive_command: %w", err)
	}
	return nil
}

// report logs an error and updates the status.
func (a *Archiver) report(err error) {
	status := &clusterpb.ArchiveStatus{Every: durationpb.New(a.cfg.Every)}
	if a.done.path != "" {
		status.CompletedAt = timestamppb.New(a.done.at)
	}
	if err != nil {
		a.cfg.Logger.Error("archiving failed: it will be tried again", "error", err)
		status.Error = err.Error()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.status = status
}
