package membership

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// cutOff turns a trouble that lasts into a closed channel.
type cutOff struct {
	limit  time.Duration // how long a trouble must last
	logger hclog.Logger

	mu      sync.Mutex
	reached chan struct{} // closed when a trouble has lasted until the limit
	timer   *time.Timer   // nil while there is no trouble
}

func newCutOff(limit time.Duration, logger hclog.Logger) *cutOff {
	return &cutOff{limit: limit, logger: logger, reached: make(chan struct{})}
}

func (c *cutOff) channel() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reached
}

// observe notes why this node cannot serve its clients at this moment, or with "" that it can.
func (c *cutOff) observe(trouble string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case trouble != "" && c.timer == nil:
		reached := c.reached
		c.timer = time.AfterFunc(c.limit, func() {
			close(reached) // Logging comes last, because the log may go to a disk that hangs.
			c.logger.Warn("this node is cut off, and asks its clients to use another one", "cause", trouble)
		})
	case trouble == "" && c.timer != nil:
		if hasFired := !c.timer.Stop(); hasFired {
			c.reached = make(chan struct{})
		}
		c.timer = nil
	}
}
