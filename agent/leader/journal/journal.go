// Package journal appends the changes of each workspace to the cluster's bucket every few seconds, as a task of the
// leader. It must not know how entries are stored or restored, nor how commands reach the cluster.
//
// For each entry, the task notes the position of each PostgreSQL database, then asks the writers of the volumes for
// rounds, lets the databases archive their WAL, and uploads the differences. So rows never lack their new files. The
// leader does the uploads because only servers have the bucket's key, and because one object then has all of a
// workspace. No answer to a visitor waits for any of this, and nothing queues: after an outage, one entry has all
// that has changed meanwhile.
//
// The chain of entries passes through each checkpoint that a backup takes, which thereby becomes a base. If the chain
// cannot go on, the task asks for such a backup.
package journal

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/journalpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/internal/task"
)

const (
	// lookEvery is the time between two looks for new workspaces, and for trouble to report.
	lookEvery = time.Second
	// reportEvery is the longest time for which uploads are not counted in the cluster's state.
	reportEvery = 10 * time.Minute
	// maxWriting is how many entries are uploaded at a time. Each takes up to about 12 MiB of memory.
	maxWriting = 16
)

// Config has what the task needs of its node.
type Config struct {
	Store  *state.Store
	Client func(*state.Tx) (*bucket.Client, error)
	// Link returns a client for the service of a machine.
	Link func(*machinepb.Machine) (linkpb.LinkServiceClient, error)
	// RunAction runs an action in a member of a database at any node, and returns its output.
	RunAction func(ctx context.Context, instanceID, action string) (string, error)
	Now       func() time.Time // the cluster's time
	Logger    hclog.Logger
}

// Task keeps the journals. Every node has one, and the leader runs it.
type Task struct {
	cfg     Config
	writing chan struct{} // has a value for each upload

	mu        sync.Mutex
	followers map[state.WorkspaceRef]*follower
	uploads   *journalpb.Uploads // since the last report
}

// New returns a task.
func New(cfg Config) *Task {
	return &Task{
		cfg:       cfg,
		writing:   make(chan struct{}, maxWriting),
		followers: map[state.WorkspaceRef]*follower{},
		uploads:   &journalpb.Uploads{},
	}
}

// Run works as the leader until ctx ends.
func (t *Task) Run(ctx context.Context, term leader.Term) error {
	defer t.follow(ctx, term, "", nil)
	var reportedAt time.Time
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		tx := t.cfg.Store.Read()
		settings := tx.Watch(watch).Bucket()
		t.follow(ctx, term, settings.GetFolder(), journaledWorkspaces(tx))
		if t.report(ctx, term, tx, time.Since(reportedAt) >= reportEvery) {
			reportedAt = time.Now()
		}
		if settings.Writable() && backup.JournalEvery(settings) > 0 {
			_ = task.Sleep(ctx, lookEvery)
		} else {
			_ = watch.Wait(ctx)
		}
	}
	return ctx.Err()
}

func journaledWorkspaces(tx *state.Tx) map[state.WorkspaceRef]bool {
	refs := map[state.WorkspaceRef]bool{}
	for _, v := range tx.AllCopies() {
		refs[state.WorkspaceOf(v)] = true
	}
	for _, db := range tx.Databases(nil) {
		refs[state.WorkspaceOf(db.GetApp())] = true
	}
	maps.DeleteFunc(refs, func(ref state.WorkspaceRef, _ bool) bool { return !state.HasJournal(tx, ref) })
	return refs
}

// follow lets one follower run for each of some workspaces, and stops all others.
func (t *Task) follow(ctx context.Context, term leader.Term, folder string, refs map[state.WorkspaceRef]bool) {
	for _, f := range t.sorted() {
		if !refs[f.ref] || f.folder != folder {
			f.stop()
			t.mu.Lock()
			delete(t.followers, f.ref)
			t.mu.Unlock()
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for ref := range refs {
		if t.followers[ref] == nil {
			t.followers[ref] = newFollower(t, term, folder, ref)
			t.followers[ref].start(ctx)
		}
	}
}

// sorted returns the followers by project and workspace.
func (t *Task) sorted() []*follower {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.SortedFunc(maps.Values(t.followers), func(a, b *follower) int {
		return cmp.Or(cmp.Compare(a.ref.Project, b.ref.Project), cmp.Compare(a.ref.Workspace, b.ref.Workspace))
	})
}

// Progress says how far each journal reaches. It returns nothing unless the task runs.
func (t *Task) Progress() (list []*journalpb.Progress) {
	for _, f := range t.sorted() {
		list = append(list, f.status.progress())
	}
	return list
}

func (t *Task) count(objects, bytes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uploads.Objects += objects
	t.uploads.Bytes += bytes
}

// report records the troubles if they have changed, and the uploads with them or if they are due. It reports whether it
// has recorded any uploads.
func (t *Task) report(ctx context.Context, term leader.Term, tx *state.Tx, areUploadsDue bool) bool {
	report := &commandpb.JournalReport{}
	for _, f := range t.sorted() {
		if trouble := f.status.trouble(); trouble != nil {
			report.Troubles = append(report.Troubles, trouble)
		}
	}
	t.mu.Lock()
	report.Uploads = proto.CloneOf(t.uploads)
	t.mu.Unlock()
	hasUploads := report.GetUploads().GetObjects() > 0
	isEqual := func(a, b *journalpb.Trouble) bool { return proto.Equal(a, b) }
	if slices.EqualFunc(report.GetTroubles(), tx.Bucket().GetJournalTroubles(), isEqual) && !(hasUploads && areUploadsDue) {
		return false
	}
	if _, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_JournalReport{JournalReport: report}}); err != nil {
		return false // The next look repeats the report.
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.uploads.Objects -= report.GetUploads().GetObjects()
	t.uploads.Bytes -= report.GetUploads().GetBytes()
	return hasUploads
}

// setBase records whether the journal goes on from a checkpoint.
func setBase(ctx context.Context, term leader.Term, checkpointID string, base *journalpb.Base) error {
	command := &commandpb.JournalBase{CheckpointId: checkpointID, Base: base}
	_, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_JournalBase{JournalBase: command}})
	return err
}
