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
func (c *chain) whileValid(ss *serverStream, cred *credential, handler func() error) error {
	if cred == nil {
		return handler()
	}
	leave := c.watches.join(ss.ctx, c, cred, ss)
	defer leave()
	return handler()
}

// tokenWatches end the streams of tokens that stop being valid. Each token has one
// goroutine, however many streams it has.
type tokenWatches struct {
	mu      sync.Mutex
	byToken map[string]*tokenWatch // by credential.id and credential.destroyed
}

// tokenWatch holds the open streams of one token.
type tokenWatch struct {
	streams map[*serverStream]struct{}
	end     context.CancelFunc
}

// join ends ss when the token stops being valid. Call the returned function when
// the stream's handler returns.
func (w *tokenWatches) join(ctx context.Context, c *chain, cred *credential, ss *serverStream) (leave func()) {
	key := cred.id + " " + strings.Join(cred.destroyed, ",")
	w.mu.Lock()
	defer w.mu.Unlock()
	watch := w.byToken[key]
	if watch == nil {
		watch = &tokenWatch{streams: map[*serverStream]struct{}{}}
		if w.byToken == nil {
			w.byToken = map[string]*tokenWatch{}
		}
		w.byToken[key] = watch
		// The watch outlives its first stream for as long as the token has other streams.
		ctx, watch.end = context.WithCancel(context.WithoutCancel(ctx))
		c.watching.Go(func() { w.run(ctx, c, cred, key, watch) })
	}
	watch.streams[ss] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(watch.streams, ss)
		if len(watch.streams) == 0 {
			w.drop(key, watch)
		}
	}
}

// drop ends a watch. The caller holds mu.
func (w *tokenWatches) drop(key string, watch *tokenWatch) {
	watch.end()
	if w.byToken[key] == watch {
		delete(w.byToken, key)
	}
}

// run ends the token's streams when it stops being valid.
func (w *tokenWatches) run(ctx context.Context, c *chain, cred *credential, key string, watch *tokenWatch) {
	reason := task.Protect(func() error { return c.watch(ctx, cred) })
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drop(key, watch)
	if reason == nil {
		return
	}
	for ss := range watch.streams {
		ss.end(reason)
	}
}

// watch returns why a credential stopped being valid, or nil when ctx ends first.
func (c *chain) watch(ctx context.Context, cred *credential) error {
	for {
		changes := state.NewWatchSet()
		found, err := cred.find(c.Store.Read().Watch(changes), c.Latest())
		if err == nil && found == nil {
			err = errs.New(errs.Unauthenticated, "the token %s no longer exists: log in with another one", cred.id)
		}
		if err != nil {
			return err
		}
		for _, project := range found.destroyed {
			// The streams end, or else they would continue into a new project of the same name.
			if !slices.Contains(cred.destroyed, project) {
				return errs.New(errs.Unavailable, "project %q, which the token was for, has been destroyed", project)
			}
		}
		timeout := state.NoTimeout
		if found.expires != nil {
			timeout = found.expires.AsTime().Sub(c.Latest())
		}
		changes.WaitTimeout(ctx, timeout)
		if ctx.Err() != nil {
			return nil
		}
	}
}
