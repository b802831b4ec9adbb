package databases

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/api/workspacepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/task"
)

// Fork gives the job's workspace a copy of a database of another workspace, with one member, new passwords and no
// backups. Without a time, the data comes from the running primary, and otherwise from the backups. A copy that an
// earlier job has completed stays. Fork returns a message for users.
func (j *Job) Fork(ctx context.Context, from *workspacepb.Source, at *timestamppb.Timestamp) (string, error) {
	t, err := j.provideCopy(ctx, from, at, func(ctx context.Context, t, source *target) error {
		if at != nil {
			return t.bootstrap(ctx)
		}
		r := receiver{target: t}
		if err := r.fill(ctx, source); err != nil {
			return err
		}
		return r.serve(ctx)
	})
	if err != nil {
		return "", err
	}
	return t.finishCopy(ctx)
}

// NameOfCopy returns what a fork calls its copy of a database.
func NameOfCopy(from *workspacepb.Source) string {
	return cmp.Or(from.GetName(), from.GetStatus().GetDatabase().Name())
}

// provideCopy makes a copy whose data comes from fill, unless an earlier job has completed one.
func (j *Job) provideCopy(
	ctx context.Context, from *workspacepb.Source, at *timestamppb.Timestamp,
	fill func(ctx context.Context, t, source *target) error,
) (*target, error) {
	name := NameOfCopy(from)
	t, err := j.openComplete(ctx, name)
	if err != nil {
		return nil, err
	}
	if t != nil {
		j.printf("it was copied at %s", t.db.GetCreatedAt().AsTime().Format(time.RFC3339))
		return t, t.checkReach()
	}
	source, err := j.openSource(ctx, from)
	if err != nil {
		return nil, err
	}
	o := source.asOrigin()
	o.fill = func(ctx context.Context, t *target) error { return fill(ctx, t, source) }
	makeDisposable(o.spec)
	title := name + " in workspace " + source.db.GetApp().GetWorkspace()
	o.spec.Origin = &databasepb.Origin{Name: title, At: at, Streamed: at == nil}
	if at != nil {
		o.archive = source.archiveAt(at)
		o.isArchived = source.engine.Traits().Snapshots // A new snapshot would be too late for any time in the past.
	} else if source.primary() == "" {
		return nil, errs.New(errs.Unavailable, "%s cannot be copied now (%s): repeat the command when it runs",
			title, source.status.GetSummary())
	}
	if o.archive.GetStore() == nil { // Otherwise the copy has the key of the source's bucket, until finishCopy.
		o.secrets = nil
	}
	return j.createFrom(ctx, name, o)
}

// openSource returns a database of another workspace. Of its secrets, the job has at most those of the store.
func (j *Job) openSource(ctx context.Context, from *workspacepb.Source) (*target, error) {
	db := from.GetStatus().GetDatabase()
	if db.GetState() != databasepb.State_STATE_READY || db.GetRename().GetPending() {
		return nil, errs.New(errs.Conflict, `it is being created or replaced: see "waypoint database status `+
			`-workspace=%s", and repeat the command afterward`, db.GetApp().GetWorkspace())
	}
	source, err := j.newTarget(ctx, from.GetStatus(), &databasepb.Secrets{Store: from.GetStore()})
	if err == nil && !source.hostIsLost() {
		err = source.checkReach()
	}
	return source, err
}

// makeDisposable takes the replicas and the backups out of a spec.
func makeDisposable(spec *databasepb.Spec) {
	spec.Disposable = true
	spec.WantedMembers = new(uint32(1))
	spec.Store = &backuppb.Store{}
}

// finishCopy takes from a copy all means of reaching the backups of its source, and makes it reachable for apps.
func (t *target) finishCopy(ctx context.Context) (string, error) {
	origin := t.db.GetSpec().GetOrigin()
	origin.Store = nil
	origin.Volume = ""
	t.secrets.Store = nil
	if err := t.record(ctx, true); err != nil {
		return "", err
	}
	status, err := t.converge(ctx)
	if err == nil && origin.GetAt() != nil && t.engine.Traits().Snapshots {
		err = t.exec(ctx, status, nil, database.ActionRestored)
	}
	return status.GetSummary(), err
}

// receiver is a copy whose only member gets its data from the job.
type receiver struct {
	target   *target
	member   string
	instance string
}

// fill starts the member, and gives it all data of the source's primary.
func (r *receiver) fill(ctx context.Context, source *target) error {
	member := r.target.db.GetSpec().GetPlacement().GetMembers()[0]
	r.member = member.GetName()
	r.target.printf("start %s on %s", r.member, member.GetHost())
	if err := r.target.containers().Start(ctx, r.target.describe(member)); err != nil {
		return err
	}
	ready := database.Command(database.ActionReceive, "ready")
	_, err := r.target.await(ctx, r.member+" can take the data", []string{r.member}, func(s *databasepb.Status) bool {
		r.instance = s.Member(r.member).GetInstanceId()
		return r.instance != "" && r.target.execIn(ctx, r.instance, ready, nil, io.Discard, io.Discard) == nil
	})
	if err != nil {
		return err
	}
	export := func(ctx context.Context, to io.Writer) error {
		return source.execIn(ctx, source.primary(), database.Command(database.ActionExport), nil, to, r.target.Output)
	}
	return r.transfer(ctx, export, database.Command(database.ActionReceive, "data"))
}

// serve tells the member that its data is complete, and waits until it serves.
func (r *receiver) serve(ctx context.Context) error {
	end := database.Command(database.ActionReceive, "end")
	if err := r.target.execIn(ctx, r.instance, end, nil, r.target.Output, r.target.Output); err != nil {
		return fmt.Errorf("store the data: %w", err)
	}
	_, err := r.target.await(ctx, r.member+" can serve", []string{r.member}, func(s *databasepb.Status) bool {
		return hasRole(s.Member(r.member))
	})
	if err == nil {
		r.target.db.State = databasepb.State_STATE_READY
	}
	return err
}

// transfer runs a command in the member, whose input is what read gets from the source.
func (r *receiver) transfer(ctx context.Context, read func(context.Context, io.Writer) error, store []string) error {
	reader, writer := io.Pipe()
	progress := &progressWriter{to: writer, printf: r.target.printf, shownAt: time.Now()}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var reading task.WaitGroup
	reading.Go(func() {
		defer writer.Close()
		if err := read(ctx, progress); err != nil {
			spec := r.target.db.GetSpec()
			fail(fmt.Errorf("read the data of %s: %w", cmp.Or(spec.GetOrigin().GetName(), spec.GetUpgradeOf()), err))
		}
	})
	if err := r.target.execIn(ctx, r.instance, store, reader, r.target.Output, r.target.Output); err != nil {
		fail(fmt.Errorf("store the data: %w", err))
	}
	reader.Close()
	reading.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}
	progress.show()
	return nil
}

// progressEvery is the time between two lines about a copy that takes long.
const progressEvery = 10 * time.Second

// progressWriter tells users now and then how much has been written.
type progressWriter struct {
	to      io.Writer
	printf  func(format string, args ...any)
	written uint64
	shownAt time.Time
}

func (w *progressWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	w.written += uint64(n)
	if time.Since(w.shownAt) >= progressEvery {
		w.show()
	}
	return n, err
}

func (w *progressWriter) show() {
	w.printf("copied %s of compressed data", amount.Bytes(w.written))
	w.shownAt = time.Now()
}
