// Package postgres supervises a member of a PostgreSQL database in a swarm. It runs Patroni, which elects the primary,
// and three watchers that stop or replace a primary where Patroni would not, or too late. Their rules are in decide.go.
// Package witness shortens the wait for a primary that is lost.
//
// The member's script has prepared Patroni's configuration and holds the lock of the volume.
package postgres

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"waypoint/database/supervisor"
	"waypoint/database/supervisor/witness"
	"waypoint/internal/diskspace"
	"waypoint/internal/task"
)

const (
	watchEvery        = 2 * time.Second
	switchoverTimeout = time.Minute
)

// Run runs Patroni until it ends, and returns its exit code. An error means that the member was fenced, or cannot be
// watched. sessionOptions is the PGOPTIONS for the watchers' queries.
func Run(ctx context.Context, sessionOptions string) (exitCode int, err error) {
	m, err := newMember(sessionOptions)
	if err != nil {
		return 0, err
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	// Patroni inherits that SIGHUP is ignored. Otherwise a change of the files would kill it before it handles the
	// signal.
	signal.Ignore(syscall.SIGHUP)
	patroni, err := supervisor.Start("Patroni", exec.Command("patroni", supervisor.ConfigDir+"/patroni"))
	if err != nil {
		return 0, err
	}
	signal.Notify(signals, syscall.SIGHUP)

	group := task.NewGroup(ctx)
	for _, loop := range newWatchers(m).loops() {
		group.Go("", loop.Run)
	}
	if m.supervisorPort != 0 {
		cfg := witness.Config{
			Name:      os.Getenv("MEMBER"),
			Port:      m.supervisorPort,
			KeyPrefix: m.keyPrefix,
			IsPrimary: m.isPrimary,
			Fence:     m.stopPostgres,
		}
		group.Go("", func(ctx context.Context) error { return witness.Run(ctx, cfg) })
		group.Go("", func(ctx context.Context) error { return serveAgent(ctx, m.supervisorPort) })
	}
	group.Go("", supervisor.Maintain)
	group.Go("", func(ctx context.Context) error {
		// The watchers go on while Patroni shuts down, because PostgreSQL is still the primary.
		forwardSignals(ctx, signals, patroni)
		group.Stop()
		// However the member ends, PostgreSQL must not outlive Patroni or the watchers.
		m.stopPostgres()
		patroni.Signal(syscall.SIGKILL)
		return nil
	})
	if err := group.Wait(); err != nil {
		return 0, err
	}
	<-patroni.Ended()
	return patroni.ExitCode(), nil
}

// forwardSignals returns when Patroni or ctx ends.
func forwardSignals(ctx context.Context, signals <-chan os.Signal, patroni *supervisor.Program) {
	for {
		select {
		case received := <-signals:
			patroni.Signal(received)
		case <-patroni.Ended():
			return
		case <-ctx.Done():
			return
		}
	}
}

// watchers have a loop each, so that a slow observation of one does not delay the others.
type watchers struct {
	member  *member
	clock   supervisor.Clock
	patroni patroniState
	lock    lockState
	disk    diskState
}

func newWatchers(m *member) *watchers { return &watchers{member: m, clock: supervisor.NewClock()} }

func (w *watchers) loops() []supervisor.Loop {
	withSwitchover := func() time.Duration { return supervisor.HangLimit + switchoverTimeout }
	return []supervisor.Loop{
		{Name: "watcher of Patroni", Round: w.watchPatroni},
		{Name: "watcher of the lock", Round: w.watchLock},
		{Name: "watcher of the disk", Round: w.watchDisk, Limit: withSwitchover},
	}
}

func (w *watchers) watchPatroni(ctx context.Context) (time.Duration, error) {
	o := patroniObservation{primary: w.member.isPrimary()}
	o.renewed = o.primary && w.member.hasRenewed()
	o.live = o.primary && !o.renewed && w.member.patroniIsLive(ctx)
	o.only = o.primary && !o.renewed && isOnlyMember()
	o.now = w.clock()
	var actions []action
	w.patroni, actions = decidePatroni(w.patroni, o)
	return watchEvery, w.perform(ctx, actions)
}

func (w *watchers) watchLock(ctx context.Context) (time.Duration, error) {
	var o lockObservation
	if w.member.isPrimary() {
		o.contact = w.member.lastContact(ctx)
	}
	o.now = w.clock()
	if _, overdue := w.lock.update(o); overdue {
		o.alone = w.member.lacksSyncReplica(ctx)
	}
	var actions []action
	w.lock, actions = decideLock(w.lock, o)
	return watchEvery, w.perform(ctx, actions)
}

func (w *watchers) watchDisk(ctx context.Context) (time.Duration, error) {
	disk, err := diskspace.Measure(supervisor.DataDir)
	if err != nil {
		return 0, fmt.Errorf("watch the disk: %w", err)
	}
	o := diskObservation{freeBytes: disk.Free}
	if w.disk.wantsSuccessor(o.freeBytes) {
		o.successor = w.member.isPrimary() && w.member.hasSyncReplica(ctx)
	}
	var actions []action
	w.disk, actions = decideDisk(w.disk, o)
	return watchEvery, w.perform(ctx, actions)
}

// perform returns an error if the member must end.
func (w *watchers) perform(ctx context.Context, actions []action) error {
	for _, a := range actions {
		switch a.kind {
		case stopPostgres:
			w.member.stopPostgres() // before the message, since writing to the log may block
			if a.message != "" {
				supervisor.Logf("%s", a.message)
			}
		case endMember:
			return errors.New(a.message)
		case switchOver:
			supervisor.Logf("%s", a.message)
			limited, cancel := context.WithTimeout(ctx, switchoverTimeout)
			_ = supervisor.Action(limited, "switchover").Run() // the action prints why it has failed
			cancel()
		}
	}
	return nil
}
