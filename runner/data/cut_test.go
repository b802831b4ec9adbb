package data_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
)

var errCut = errors.New("the test has cut this step")

// failure is a way in which a step fails.
type failure string

const (
	before failure = "before its effect"
	after  failure = "after its effect"
	// killed is like after, but all later calls of the job fail too, as if its runner had been killed.
	killed failure = "with its runner"
)

// step is the nth call of its name that can change anything.
type step struct {
	name string
	nth  int
}

func (s step) String() string { return fmt.Sprintf("%s #%d", s.name, s.nth) }

// cut lets one step fail. The zero value only records the steps.
type cut struct {
	mu     sync.Mutex
	at     step
	how    failure
	taken  []step
	isDead bool
}

// arm forgets the steps so far, and selects the next one to fail.
func (c *cut) arm(at step, how failure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at, c.how, c.taken, c.isDead = at, how, nil, false
}

// take makes a call, which is a step if it changes anything.
func (c *cut) take(name string, changes bool, call func() error) error {
	c.mu.Lock()
	isDead, how := c.isDead, failure("")
	if changes && !isDead {
		next := step{name, 1}
		for slices.Contains(c.taken, next) {
			next.nth++
		}
		c.taken = append(c.taken, next)
		if next == c.at {
			how = c.how
			c.isDead = how == killed
		}
	}
	c.mu.Unlock()
	if isDead || how == before {
		return errCut
	}
	if err := call(); err != nil || how == "" {
		return err
	}
	return errCut
}

// steps returns the steps that were taken since arm.
func (c *cut) steps() []step {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.taken)
}
