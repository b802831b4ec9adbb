// Package archiver saves a snapshot archive of the cluster at each interval, keeps the newest
// archives in a folder, and runs a command with each archive, for example to copy it to another machine.
// It must not know Raft, nor what the other nodes have archived.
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
	// recheck is the longest time between two looks at the folder. It is therefore also the
	// longest time until a failed archive or command is tried again.
	recheck = 5 * time.Minute
	// commandLimit is the longest time that the command may take.
	commandLimit = time.Hour
	// maxOutput bounds the output of the command in the log, in bytes.
	maxOutput = 8 << 10
)

// Settings are what an operator chooses.
type Settings struct {
	Dir   string        // the folder of the archives, which is created if missing; if empty, no archives are saved
	Every time.Duration // positive
	Keep  uint          // how many of this node's newest archives stay in Dir; at least 1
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
	// Position returns the node's index among all nodes, from 0, and the number of nodes.
	Position func() (index, nodes int)
	Now      func() time.Time // the cluster's time
	Logger   hclog.Logger
}

// Archiver saves archives. Make it with New and run it once.
type Archiver struct {
	cfg       Config
	folder    folder
	completed savedArchive // the newest archive for which the command has succeeded
	saving    sync.Mutex   // held while an archive is written

	mu     sync.Mutex
	status *clusterpb.ArchiveStatus
}

// New returns an archiver. If cfg.Dir is empty, the archiver does nothing.
func New(cfg Config) *Archiver {
	a := &Archiver{cfg: cfg, folder: folder{cfg.Dir, cfg.ClusterID, cfg.NodeName}}
	if cfg.Dir != "" {
		a.status = &clusterpb.ArchiveStatus{Every: durationpb.New(cfg.Every), HasCommand: cfg.Command != ""}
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
		next := a.due(now).Add(a.cfg.Every)
		// The next time may have passed during the update, so the pause has a lower bound too.
		pause := max(min(next.Sub(a.cfg.Now()), recheck), time.Second)
		if task.Sleep(ctx, pause) != nil {
			return nil
		}
	}
}

// update saves an archive if one is due, and runs the command with the newest archive unless
// the command has already succeeded for it. After a restart the command runs again, because the
// node may have ended before the command was complete.
func (a *Archiver) update(ctx context.Context, now time.Time) (err error) {
	if a.folder.newest(now).at.Before(a.due(now)) {
		err = a.save(ctx, now)
	}
	newest := a.folder.newest(now)
	if newest.path == "" || newest == a.completed {
		return err
	}
	if commandErr := a.runCommand(ctx, newest.path); commandErr != nil {
		return errors.Join(err, commandErr)
	}
	a.completed = newest
	return err
}

// due returns the latest time, up to now, at which this node was to save an archive. The nodes take
// turns, spread evenly over the interval.
func (a *Archiver) due(now time.Time) time.Time {
	index, nodes := a.cfg.Position()
	offset := a.cfg.Every * time.Duration(index) / time.Duration(nodes)
	due := now.Add(-offset).Truncate(a.cfg.Every).Add(offset)
	return due.Truncate(time.Second) // The names of archives have whole seconds.
}

// SaveNow saves an archive that is not due, unless no archives are saved. The command gets it at the next look.
func (a *Archiver) SaveNow(ctx context.Context) error {
	if a.cfg.Dir == "" {
		return nil
	}
	return a.save(ctx, a.cfg.Now())
}

func (a *Archiver) save(ctx context.Context, now time.Time) error {
	a.saving.Lock()
	defer a.saving.Unlock()

	// Without the barrier, a node that is cut off would replace all its archives by copies of one old state.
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
	err := subprocess.Run(ctx, subprocess.Command{
		Args:   args,
		Name:   args[0],
		Env:    map[string]string{"WAYPOINT_ARCHIVE": path},
		Output: output,
	})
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
	status := &clusterpb.ArchiveStatus{Every: durationpb.New(a.cfg.Every), HasCommand: a.cfg.Command != ""}
	if a.completed.path != "" {
		status.CompletedAt = timestamppb.New(a.completed.at)
	}
	if err != nil {
		a.cfg.Logger.Error("archiving failed: it will be tried again", "error", err)
		status.Error = err.Error()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.status = status
}
