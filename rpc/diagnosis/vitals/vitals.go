// Package vitals keeps what only each server knows of itself, such as how full its disks are. It asks in the
// background, so that no request waits for a dead server.
//
// It must not know what the answers mean, nor how servers are reached.
package vitals

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/internal/task"
)

const (
	askEvery   = 10 * time.Second
	askTimeout = 3 * time.Second
)

// Cache has the last answers of the servers.
type Cache struct {
	Members func() []*clusterpb.Member
	// Ask asks a server, which may be this one, for its vitals.
	Ask func(ctx context.Context, nodeID string) (*nodepb.StatusResponse, error)

	latest atomic.Value
}

// Latest returns the answers by node ID, without the servers that have not answered. The caller must not change them.
func (c *Cache) Latest() map[string]*nodepb.StatusResponse {
	answers, _ := c.latest.Load().(map[string]*nodepb.StatusResponse)
	return answers
}

// Run keeps the answers current until ctx ends.
func (c *Cache) Run(ctx context.Context) error {
	for ctx.Err() == nil {
		c.refresh(ctx)
		_ = task.Sleep(ctx, askEvery) // The loop checks ctx.
	}
	return nil
}

func (c *Cache) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := map[string]*nodepb.StatusResponse{}
	var mu sync.Mutex
	var asking task.WaitGroup
	for _, m := range c.Members() {
		asking.Go(func() {
			id := m.GetNode().GetId()
			// An error is ignored, because a lost server is a problem of its own.
			if answer, err := c.Ask(ctx, id); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[id] = answer
			}
		})
	}
	asking.Wait()
	c.latest.Store(answers)
}
