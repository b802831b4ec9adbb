// Package maintenance makes the backups of databases and tests them, and lets a primary hand over when its machine is
// drained. Each server does that for the members that are attached to it, by running commands in them, so no runner is
// needed. Work that a lost server has begun is still due, and the member's next server begins that work again.
//
// It must not know how commands reach the cluster, nor how an engine makes backups.
package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/members"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

const (
	lookEvery       = 2 * time.Second // while there are databases
	archiveEvery    = time.Minute     // between checks that changes reach the backups
	settleWait      = 5 * time.Second // after a failure, for the state to show whether the member was stopped
	runLimit        = 24 * time.Hour
	switchoverLimit = 2 * time.Minute
)

// Config holds the dependencies of the task.
type Config struct {
	NodeID string
	Store  *state.Store
	// Apply applies a command to the cluster's state.
	Apply func(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// Exec runs a command in an instance that is attached to this node. An error means that the result is not known.
	Exec func(ctx context.Context, instanceID string, argv []string, limit time.Duration) (Result, error)
	Now  func() time.Time // the cluster's time
	// Ahead returns how far the members' clocks may be ahead of that time. Backups expire by those clocks.
	Ahead  func() time.Duration
	Logger hclog.Logger
}

// Result says how a command in a member has ended.
type Result struct {
	Refused  string // why the command was not started; empty if it was
	ExitCode int32
	Stderr   string
}

// failure says in one line why the command has failed. It is empty after a success.
func (r Result) failure() string {
	if r.Refused == "" && r.ExitCode == 0 {
		return ""
	}
	stderr := strings.Join(strings.Fields(strings.ToValidUTF8(r.Stderr, "")), " ")
	return cmp.Or(r.Refused, stderr, fmt.Sprintf("exited with code %d", r.ExitCode))
}

// Run works until ctx ends. While there are no databases, it waits for the first one.
func Run(ctx context.Context, cfg Config) error {
	m := &maintainer{Config: cfg, checkedAt: map[string]time.Time{}}
	defer m.running.Wait()
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		tx := cfg.Store.Read()
		now := cfg.Now()
		list := tx.Watch(changes).Databases(nil)
		if len(list) == 0 {
			clear(m.checkedAt)
			_ = changes.Wait(ctx)
			continue
		}
		ahead := cfg.Ahead().Truncate(time.Hour)
		for _, db := range list {
			// The check also lets backups expire, and takes no retention.
			checkArchive := now.Sub(m.checkedAt[db.GetId()]) >= archiveEvery && ahead < 24*time.Hour
			draining := members.Draining(tx, db)
			for _, w := range due(members.Status(tx, db, now), draining, now, checkArchive) {
				if tx.Instance(w.instance).GetNodeId() == cfg.NodeID {
					m.start(ctx, db, w.keeping(state.DatabaseRetention(tx, db, now)+ahead), now)
				}
			}
		}
		_ = task.Sleep(ctx, lookEvery)
	}
	return nil
}

// maintainer is the state of Run.
type maintainer struct {
	Config
	running   sync.WaitGroup
	busy      sync.Map             // has the slots in which work is running
	checkedAt map[string]time.Time // when archiving was last checked, by the IDs of databases
}

// slot runs one piece of work at a time. A database has a slot each for backups, tests and switchovers.
type slot struct {
	database   string
	test       bool
	switchover bool
}

// start begins a piece of work in the background, unless its slot is busy.
func (m *maintainer) start(ctx context.Context, db *databasepb.Database, w work, now time.Time) {
	own := slot{database: db.GetId(), test: w.report.GetTest(), switchover: w.action == database.ActionSwitchover}
	if _, taken := m.busy.LoadOrStore(own, true); taken {
		return
	}
	if !own.test && !own.switchover {
		m.checkedAt[db.GetId()] = now
	}
	m.running.Go(func() {
		defer m.busy.Delete(own)
		err := task.Protect(func() error {
			if own.switchover {
				return m.switchOver(ctx, w)
			}
			return m.run(ctx, db, w)
		})
		if err != nil && ctx.Err() == nil {
			m.Logger.Warn("cannot look after a database, retrying",
				"database", db.Name(), "project", db.GetApp().GetProject(), "action", w.action, "error", err)
		}
	})
}

// switchOver lets a primary hand over, and returns when the state has had time to show the result.
func (cfg Config) switchOver(ctx context.Context, w work) error {
	result, err := cfg.Exec(ctx, w.instance, database.Command(w.action), switchoverLimit)
	_ = task.Sleep(ctx, settleWait)
	if err == nil && result.failure() != "" {
		return errors.New(result.failure())
	}
	return err
}

// run does a piece of work, and returns when this node has applied its report.
func (cfg Config) run(ctx context.Context, db *databasepb.Database, w work) error {
	result, err := cfg.Exec(ctx, w.instance, database.Command(w.action, w.args...), runLimit)
	if err != nil {
		return err
	}
	if result.failure() != "" {
		if cfg.interrupted(ctx, db, w) {
			return nil
		}
		w.report.Error = result.failure()
		cfg.Logger.Error("a database's backups need attention",
			"database", db.Name(), "project", db.GetApp().GetProject(), "action", w.action, "error", w.report.Error)
	} else if w.action == database.ActionArchiving {
		return nil
	}
	w.report.Id = db.GetId()
	w.report.Location = db.GetSpec().Location()
	applied, err := cfg.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(cfg.Now()),
		TokenId:   commandpb.NodeTokenID(cfg.NodeID),
		Kind:      &commandpb.Command_DatabaseReport{DatabaseReport: w.report},
	})
	if err != nil {
		return err
	}
	epoch, _ := cfg.Store.Index()
	return cfg.Store.WaitIndex(ctx, epoch, applied.GetIndex())
}

// interrupted reports whether work has failed because its member was stopped or demoted, which takes a moment to show
// in the state. Such a failure is no alarm, and the work is still due.
func (cfg Config) interrupted(ctx context.Context, db *databasepb.Database, w work) bool {
	if task.Sleep(ctx, settleWait) != nil {
		return true
	}
	for _, m := range members.Status(cfg.Store.Read(), db, cfg.Now()).GetMembers() {
		if m.GetInstanceId() == w.instance {
			stopped := m.GetRole() == databasepb.Role_ROLE_UNSPECIFIED
			needsPrimary := !w.report.GetTest()
			return stopped || needsPrimary && m.GetRole() != databasepb.Role_ROLE_PRIMARY
		}
	}
	return true
}
