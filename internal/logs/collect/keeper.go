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
	"waypoint/internal/task"
)

const (
	maintainEvery = 30 * time.Second
	copyPause     = 250 * time.Millisecond // after no node has taken a copy
)

// keeper writes blocks to this node's history and to that of one other node.
type keeper struct {
	cfg            Config
	store          *history.Store
	copier         history.Copier
	writes, copies *block.Queue
	lost, uncopied atomic.Uint64 // lines

	mu                sync.Mutex
	writeErr, copyErr error
}

// openKeeper returns nil if the history is off. Otherwise it returns one even with an error.
func openKeeper(cfg Config, dir string, codec *block.Codec, free func() (int64, error)) (*keeper, error) {
	limits, unsaved := cfg.History.Remember(dir)
	age, invalid := limits.Duration()
	if age == 0 {
		return nil, errors.Join(unsaved, invalid)
	}
	store, err := history.Open(history.Config{Dir: dir, Age: age, Size: int64(min(limits.Size, 1<<30)) << 20, Codec: codec, Now: cfg.Now, Free: free})
	return &keeper{
		cfg: cfg, store: store, copier: history.Copier{NodeID: cfg.Self.GetId(), Others: cfg.Others, Peer: cfg.Peer},
		writes: block.NewQueue(), copies: block.NewQueue(),
	}, errors.Join(unsaved, err)
}

func (k *keeper) add(blocks []*loghistorypb.Block) {
	k.uncopied.Add(k.copies.Put(blocks))
	k.lost.Add(k.writes.Put(blocks))
}

func (k *keeper) run(ctx context.Context) error {
	return task.Run(ctx, k.maintain, func(ctx context.Context) error {
		k.writes.Run(ctx, func(blocks []*loghistorypb.Block) {
			lost, err := k.store.Append(context.WithoutCancel(ctx), blocks)
			k.lost.Add(lost)
			k.report(&k.writeErr, err)
		})
		return nil
	}, func(ctx context.Context) error {
		k.copies.Run(ctx, func(blocks []*loghistorypb.Block) { k.copy(ctx, blocks) })
		return nil
	})
}

// copy tries until a node has taken the blocks, none keeps a history, or ctx ends.
func (k *keeper) copy(ctx context.Context, blocks []*loghistorypb.Block) {
	for ctx.Err() == nil {
		err := k.copier.Copy(ctx, blocks)
		if ctx.Err() == nil {
			k.report(&k.copyErr, err)
		}
		if err == nil {
			return
		}
		if !errs.Is(err, errs.Unavailable) {
			break
		}
		_ = task.Sleep(ctx, copyPause)
	}
	k.uncopied.Add(block.Count(blocks))
}

func (k *keeper) maintain(ctx context.Context) error {
	ticker := time.NewTicker(maintainEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if err := k.store.Maintain(ctx, k.cfg.Destroyed(ctx, k.store.Projects())); err != nil && ctx.Err() == nil {
				k.report(&k.writeErr, err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// report records how an operation has ended, and logs when it begins to fail.
func (k *keeper) report(last *error, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err != nil && *last == nil {
		k.cfg.Logger.Warn("the log history fails", "error", err)
	}
	*last = err
}

func (k *keeper) status() *clusterpb.LogHistoryStatus {
	status := k.store.Status()
	status.LostLines, status.UncopiedLines = k.lost.Load(), k.uncopied.Load()
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := cmp.Or(k.writeErr, k.copyErr); err != nil {
		status.Error = err.Error()
	}
	return status
}
