// Package maintenance makes the backups of databases and tests them. Each server does that for the members that are
// attached to it, by running commands in them, so no runner is needed. What a lost server has begun is still due, and the
// member's next one begins it again.
//
// It must not know how commands reach the cluster, nor what an engine does for them.
package maintenance

import (
	"cmp"
	"context"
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
	lookEvery    = 2 * time.Second // while there are databases
	archiveEvery = time.Minute     // between checks that changes reach the backups
	settleWait   = 5 * time.Second // after a failure
	runLimit     = 24 * time.Hour
)

// Config holds the dependencies of the task.
type Config struct {
	NodeID string
	Store  *state.Store
	// Apply applies a command to the cluster's state.
	Apply func(ctx context.Context, cmd *commandpb.Command) (*commandpb.Result, error)
	// Exec runs a command in an instance that is attached to this node. An error means that the result is not known.
	Exec   func(ctx context.Context, instanceID string, argv []string, limit time.Duration) (Result, error)
	Now    func() time.Time // the cluster's time
	Logger hclog.Logger
}

// Result says how a command in a member has ended.
type Result struct {
	Refused  string // why the command was not started; empty if it was
	ExitCode int32
	Stderr   string
}

// Run works until ctx ends. Without databases it waits for the first one.
func Run(ctx context.Context, cfg Config) error {
	var running sync.WaitGroup
	defer running.Wait()
	var busy sync.Map                 // by slot
	checked := map[string]time.Time{} // when archiving was last checked, by database
	for ctx.Err() == nil {
		changes, tx, now := state.NewWatchSet(), cfg.Store.Read(), cfg.Now()
		list := tx.Watch(changes).Databases(nil)
		for _, db := range list {
			for _, w := range due(members.Status(tx, db, now), now, now.Sub(checked[db.GetId()]) >= archiveEvery) {
				if tx.Instance(w.instance).GetNodeId() != cfg.NodeID {
					continue
				}
				at := slot{db.GetId(), w.report.GetTest()}
				if _, taken := busy.LoadOrStore(at, true); taken {
					continue
				}
				if !at.test {
					checked[db.GetId()] = now
				}
				running.Go(func() {
					defer busy.Delete(at)
					if err := task.Protect(func() error { return cfg.run(ctx, db, w) }); err != nil && ctx.Err() == nil {
						cfg.Logger.Warn("cannot look after a database, retrying", "database", db.Name(), "project", db.GetApp().GetProject(), "action", w.action, "error", err)
					}
				})
			}
		}
		if len(list) == 0 {
			clear(checked)
			_ = changes.Wait(ctx)
			continue
		}
		_ = task.Sleep(ctx, lookEvery)
	}
	return nil
}

// slot is what runs once at a time: a database has one for backups and one for tests.
type slot struct {
	database string
	test     bool
}

// run does a piece of work, and returns when this node has applied its report.
func (cfg Config) run(ctx context.Context, db *databasepb.Database, w work) error {
	result, err := cfg.Exec(ctx, w.instance, database.Command(w.action, w.args...), runLimit)
	if err != nil {
		return err
	}
	if result.Refused != "" || result.ExitCode != 0 {
		if cfg.interrupted(ctx, db, w) {
			return nil
		}
		said := strings.Join(strings.Fields(strings.ToValidUTF8(result.Stderr, "")), " ")
		w.report.Error = cmp.Or(result.Refused, said, fmt.Sprintf("exited with code %d", result.ExitCode))
		cfg.Logger.Error("a database's backups need attention", "database", db.Name(), "project", db.GetApp().GetProject(), "action", w.action, "error", w.report.Error)
	} else if w.action == database.ActionArchiving {
		return nil
	}
	w.report.Id, w.report.Location = db.GetId(), db.GetSpec().Location()
	applied, err := cfg.Apply(ctx, &commandpb.Command{
		RequestId: ids.At(cfg.Now()), TokenId: commandpb.NodeTokenID(cfg.NodeID), Kind: &commandpb.Command_DatabaseReport{DatabaseReport: w.report},
	})
	if err != nil {
		return err
	}
	epoch, _ := cfg.Store.Index()
	return cfg.Store.WaitIndex(ctx, epoch, applied.GetIndex())
}

// interrupted reports whether work has failed because its member was stopped or demoted, which takes a moment to show in
// the state. That is no alarm, and the work is still due.
func (cfg Config) interrupted(ctx context.Context, db *databasepb.Database, w work) bool {
	if task.Sleep(ctx, settleWait) != nil {
		return true
	}
	for _, m := range members.Status(cfg.Store.Read(), db, cfg.Now()).GetMembers() {
		if m.GetInstanceId() == w.instance {
			return m.GetRole() == databasepb.Role_ROLE_UNSPECIFIED || !w.report.GetTest() && m.GetRole() != databasepb.Role_ROLE_PRIMARY
		}
	}
	return true
}
