package collect

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/loghistorypb"
	"waypoint/errs"
	"waypoint/internal/logs/block"
	"waypoint/internal/logs/history"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

const (
	maintainEvery = 30 * time.Second
	copyPause     = 250 * time.Millisecond // the pause after no node has taken a copy
)

// historyWriter writes blocks to this node's history and to that of one other node.
type historyWriter struct {
	cfg            Config
	store          *history.Store
	copier         history.Copier
	writes, copies *block.Queue
	lost, uncopied atomic.Uint64 // lines

	mu                sync.Mutex
	writeErr, copyErr error
}

// openHistoryWriter returns nil if the history is off. Otherwise it returns a usable writer, even with an error.
func openHistoryWriter(cfg Config, dir string, codec *block.Codec) (*historyWriter, error) {
	limits, saveErr := cfg.History.Remember(dir)
	age, ageErr := limits.Duration()
	if age == 0 {
		return nil, errors.Join(saveErr, ageErr)
	}
	store, err := history.Open(history.Config{
		Dir:   dir,
		Age:   age,
		Size:  int64(min(limits.Size, 1<<30)) << 20,
		Codec: codec,
		Now:   cfg.Now,
		Disk:  cfg.measureDisk,
	})
	return &historyWriter{
		cfg:    cfg,
		store:  store,
		copier: history.Copier{NodeID: cfg.Self.GetId(), Others: cfg.Others, Peer: cfg.Peer},
		writes: block.NewQueue(),
		copies: block.NewQueue(),
	}, errors.Join(saveErr, err)
}

func (w *historyWriter) add(blocks []*loghistorypb.Block) {
	w.uncopied.Add(w.copies.Put(blocks))
	w.lost.Add(w.writes.Put(blocks))
}

func (w *historyWriter) run(ctx context.Context) error {
	writeAll := func(ctx context.Context) error {
		w.writes.Run(ctx, func(blocks []*loghistorypb.Block) {
			lost, err := w.store.Append(context.WithoutCancel(ctx), blocks)
			w.lost.Add(lost)
			w.report(&w.writeErr, err)
		})
		return nil
	}
	copyAll := func(ctx context.Context) error {
		w.copies.Run(ctx, func(blocks []*loghistorypb.Block) { w.copy(ctx, blocks) })
		return nil
	}
	return task.Run(ctx, w.maintain, writeAll, copyAll)
}

// copy tries until another node has taken the blocks, no other node keeps a history, or ctx ends.
func (w *historyWriter) copy(ctx context.Context, blocks []*loghistorypb.Block) {
	for ctx.Err() == nil {
		err := w.copier.Copy(ctx, blocks)
		if ctx.Err() == nil {
			w.report(&w.copyErr, err)
		}
		if err == nil {
			return
		}
		if !errs.Is(err, errs.Unavailable) {
			break
		}
		_ = task.Sleep(ctx, copyPause)
	}
	w.uncopied.Add(block.Count(blocks))
}

func (w *historyWriter) maintain(ctx context.Context) error {
	for range pace.Ticks(ctx, maintainEvery) {
		destroyed := w.cfg.Destroyed(ctx, w.store.Projects())
		if err := w.store.Maintain(ctx, destroyed); err != nil && ctx.Err() == nil {
			w.report(&w.writeErr, err)
		}
	}
	return nil
}

// report records how an operation has ended, and logs when it begins to fail.
func (w *historyWriter) report(last *error, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && *last == nil {
		w.cfg.Logger.Warn("the log history fails", "error", err)
	}
	*last = err
}

func (w *historyWriter) status() *clusterpb.LogHistoryStatus {
	status := w.store.Status()
	status.LostLines = w.lost.Load()
	status.UncopiedLines = w.uncopied.Load()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := cmp.Or(w.writeErr, w.copyErr); err != nil {
		status.Error = err.Error()
	}
	return status
}
