package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

const (
	// maxReaders bounds the instances that one call reads at a time, and the sequences of
	// requests.
	maxReaders = 1000
	// debounce is how long to wait for further changes of the state before reading it
	// again.
	debounce = 50 * time.Millisecond
)

// follower keeps one reader for each instance that matches, and for each sequence of
// requests.
type follower struct {
	cfg         Config
	req         *logspb.StreamRequest
	fromHistory map[string]bool // see Service.streamLive
	events      chan<- event
	readers     map[string]*instanceReader
	requests    map[string]*requestReader // by the name of their sequence
	lastNotice  string

	mu              sync.Mutex
	instanceReaders int           // how many readers of instances are running
	requestReaders  int           // how many readers of requests are running
	ended           chan struct{} // receives when a reader has ended
}

func newFollower(cfg Config, req *logspb.StreamRequest, fromHistory map[string]bool, events chan<- event) *follower {
	return &follower{
		cfg:         cfg,
		req:         req,
		fromHistory: fromHistory,
		events:      events,
		ended:       make(chan struct{}, 1),
		readers:     map[string]*instanceReader{},
		requests:    map[string]*requestReader{},
	}
}

// reserve counts a reader that is about to run, and returns false if there are too many. count is
// the counter for that kind of reader.
func (f *follower) reserve(count *int) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if *count >= maxReaders {
		return false
	}
	*count++
	return true
}

// release counts a reader that has ended.
func (f *follower) release(count *int) {
	f.mu.Lock()
	*count--
	f.mu.Unlock()
	task.Wake(f.ended)
}

// run returns when no more matching lines can arrive.
func (f *follower) run(ctx context.Context) error {
	group := task.NewGroup(ctx)
	group.Go("", func(ctx context.Context) error {
		defer group.Stop()
		return f.watch(ctx, group)
	})
	return group.Wait()
}

func (f *follower) watch(ctx context.Context, group *task.Group) error {
	for first := true; ; first = false {
		changes := state.NewWatchSet()
		tx := f.cfg.State.ReadLocal(ctx).Watch(changes)
		if err := f.update(ctx, group, tx, first); err != nil {
			return err
		}
		if f.over(tx, first) {
			return nil
		}
		if err := f.wait(ctx, changes); err != nil {
			return err
		}
	}
}

// update starts and updates the readers according to the state.
func (f *follower) update(ctx context.Context, group *task.Group, tx *state.Tx, first bool) error {
	if !first && !f.req.GetFollow() {
		return nil
	}
	requests, err := f.openRequests(ctx, tx, first)
	if err != nil {
		return err
	}
	instances, err := f.openInstances(ctx, tx, first)
	if err != nil {
		return err
	}
	// All readers are announced before any of them starts, so that the merge waits for the lines of all.
	for _, read := range slices.Concat(requests, instances) {
		group.Go("", read)
	}
	return nil
}

// openInstances returns the functions that read instances which match and have no reader yet.
func (f *follower) openInstances(
	ctx context.Context, tx *state.Tx, first bool,
) (opened []func(context.Context) error, err error) {
	if !readsInstances(f.req) {
		return nil, nil
	}
	rows := matching(tx, f.req)
	if notice := f.missing(tx, rows); notice != f.lastNotice {
		f.lastNotice = notice
		if notice != "" {
			if err := emit(ctx, f.events, event{notice: notice}); err != nil {
				return nil, err
			}
		}
	}
	matched := make(map[string]bool, len(rows))
	for _, row := range rows {
		matched[row.GetId()] = true
		if reader := f.readers[row.GetId()]; reader != nil {
			reader.set(row)
			continue
		}
		reader, err := f.open(ctx, row, first)
		if err != nil {
			return nil, err
		}
		if reader != nil {
			opened = append(opened, func(ctx context.Context) error { return f.read(ctx, reader) })
		}
	}
	for id, reader := range f.readers {
		if !matched[id] {
			reader.set(tx.Instance(id)) // An instance of a former deployment is followed to its end.
		}
	}
	return opened, nil
}

// open makes the reader of an instance and announces it to the output. It returns
// nil if there are too many.
func (f *follower) open(ctx context.Context, row *deploymentpb.Instance, first bool) (*instanceReader, error) {
	if !f.reserve(&f.instanceReaders) {
		f.readers[row.GetId()] = nil // The entry prevents a second notice.
		notice := fmt.Sprintf(
			"instance %s is left out: one reader follows at most %d instances", row.GetId(), maxReaders)
		return nil, emit(ctx, f.events, event{notice: notice})
	}
	reader := newInstanceReader(f.cfg, row, f.req, first, f.events)
	f.readers[row.GetId()] = reader
	reader.fromHistory = f.fromHistory[row.GetId()]
	return reader, emit(ctx, f.events, event{open: row.GetId(), app: row.GetApp()})
}

// read runs a reader to its end.
func (f *follower) read(ctx context.Context, reader *instanceReader) error {
	defer f.release(&f.instanceReaders)
	if err := reader.run(ctx); err != nil {
		return err
	}
	return emit(ctx, f.events, event{done: reader.id})
}

// over reports whether everything has been read and no instance can join.
func (f *follower) over(tx *state.Tx, first bool) bool {
	f.mu.Lock()
	instanceReaders := f.instanceReaders
	requestReaders := f.requestReaders
	f.mu.Unlock()
	switch {
	case instanceReaders > 0:
		return false
	case !f.req.GetFollow():
		return requestReaders == 0
	case f.req.GetInstanceId() != "":
		row := tx.Instance(f.req.GetInstanceId())
		return readsInstances(f.req) || row == nil || row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED
	case f.req.GetDeploymentId() != "":
		d := tx.Deployment(f.req.GetDeploymentId())
		return d == nil || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
	}
	return false
}

// wait returns when the state has changed, or a reader has ended.
func (f *follower) wait(ctx context.Context, changes *state.WatchSet) error {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	changed := make(chan error, 1)
	task.Start(func() { changed <- changes.Wait(waiting) }, func(err error) { changed <- err })
	select {
	case <-f.ended:
		cancel()
		<-changed
		return nil
	case err := <-changed:
		if err != nil {
			return cmp.Or(context.Cause(ctx), err)
		}
	}
	if task.Sleep(ctx, debounce) != nil {
		return context.Cause(ctx)
	}
	return nil
}

// missing explains why there is nothing to read. It returns "" if there is something to read.
func (f *follower) missing(tx *state.Tx, rows []*deploymentpb.Instance) string {
	if len(rows) > 0 {
		return ""
	}
	app := f.req.GetApp()
	d := tx.Deployment(f.req.GetDeploymentId())
	if d == nil {
		if list := tx.Deployments(app, false, 1); len(list) > 0 {
			d = list[0]
		}
	}
	if d == nil {
		where := app.GetProject()
		if app.GetApp() != "" {
			where = app.GetApp()
		}
		if len(f.fromHistory) > 0 {
			return where + " has no deployment any more"
		}
		return where + " has no deployment yet"
	}
	name := fmt.Sprintf("%s v%d", d.GetApp().GetApp(), d.GetSequence())
	if !d.GetEntrypoint() {
		return name + " runs without the entrypoint: its platform has its logs"
	}
	if d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
		if f.fromHistory[d.GetId()] {
			return name + " has been destroyed"
		}
		return name + " has been destroyed, and its logs are gone"
	}
	return "no instance of " + name + " is attached yet"
}
