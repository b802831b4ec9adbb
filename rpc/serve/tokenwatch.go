package serve

import (
	"context"
	"slices"
	"strings"
	"sync"

	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// whileValid runs a stream's handler for as long as the caller's token is valid.
func (c *chain) whileValid(ss *serverStream, held *credential, handler func() error) error {
	if held == nil {
		return handler()
	}
	defer c.watches.join(ss.ctx, c, held, ss)()
	return handler()
}

// tokenWatches end the streams of tokens that stop being valid. Each token has one
// goroutine, however many streams it has.
type tokenWatches struct {
	mu      sync.Mutex
	byToken map[string]*tokenWatch // by the credential's id and the projects that it had lost when the streams began
}

// tokenWatch is the open streams of one token.
type tokenWatch struct {
	streams map[*serverStream]struct{}
	end     context.CancelFunc
}

// join ends ss when the token stops being valid. Call the returned function when
// the stream's handler returns.
func (w *tokenWatches) join(ctx context.Context, c *chain, held *credential, ss *serverStream) (leave func()) {
	key := held.id + " " + strings.Join(held.destroyed, ",")
	w.mu.Lock()
	defer w.mu.Unlock()
	found := w.byToken[key]
	if found == nil {
		found = &tokenWatch{streams: map[*serverStream]struct{}{}}
		if w.byToken == nil {
			w.byToken = map[string]*tokenWatch{}
		}
		w.byToken[key] = found
		// It outlives the stream that it begins with, while there are others.
		ctx, found.end = context.WithCancel(context.WithoutCancel(ctx))
		c.watching.Go(func() { w.run(ctx, c, held, key, found) })
	}
	found.streams[ss] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(found.streams, ss); len(found.streams) == 0 {
			w.drop(key, found)
		}
	}
}

// drop ends a watch. The caller holds mu.
func (w *tokenWatches) drop(key string, found *tokenWatch) {
	found.end()
	if w.byToken[key] == found {
		delete(w.byToken, key)
	}
}

// run ends the token's streams when it stops being valid.
func (w *tokenWatches) run(ctx context.Context, c *chain, held *credential, key string, found *tokenWatch) {
	refused := task.Protect(func() error { return c.watch(ctx, held) })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drop(key, found)
	if refused == nil {
		return
	}
	for ss := range found.streams {
		ss.end(refused)
	}
}

// watch returns why a credential stopped being valid, or nil when ctx ends first.
func (c *chain) watch(ctx context.Context, held *credential) error {
	for {
		changes := state.NewWatchSet()
		found, err := held.find(c.Store.Read().Watch(changes), c.Now())
		if err == nil && found == nil {
			err = errs.New(errs.Unauthenticated, "the token %s no longer exists: log in with another one", held.id)
		}
		if err != nil {
			return err
		}
		for _, project := range found.destroyed {
			if !slices.Contains(held.destroyed, project) { // the streams would go on into a new project of that name
				return errs.New(errs.Unavailable, "project %q, which the token was for, has been destroyed", project)
			}
		}
		timeout := state.NoTimeout
		if found.expires != nil {
			timeout = found.expires.AsTime().Sub(c.Now())
		}
		changes.WaitTimeout(ctx, timeout)
		if ctx.Err() != nil {
			return nil
		}
	}
}
