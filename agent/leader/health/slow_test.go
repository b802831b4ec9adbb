package health_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/linkpb"
	"waypoint/fsm/state"
)

// slowTerm delays commits, as a disk that stalls does.
type slowTerm struct {
	leader.Term
	delay    atomic.Int64 // a time.Duration
	commands atomic.Int64
}

func (s *slowTerm) Apply(ctx context.Context, command *commandpb.Command) (*commandpb.Result, error) {
	<-time.After(time.Duration(s.delay.Load()))
	s.commands.Add(1)
	return s.Term.Apply(ctx, command)
}

func TestSlowCommitsMakeNoHealthyMachineDown(t *testing.T) {
	for _, delay := range []time.Duration{4 * time.Second, 8 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			simulateObserved(t, func(c *cluster) {
				c.term.delay.Store(int64(delay))
				c.setDocker("c", linkpb.Observation_DOCKER_HANGS)
				c.pass(5 * time.Second)
				c.setDocker("c", linkpb.Observation_DOCKER_UNSPECIFIED)
				c.after(2*time.Minute, 1)

				// One command begins the impairment, and one ends it.
				if got := c.term.commands.Load(); got != 2 {
					t.Errorf("commands = %d, want 2", got)
				}
			})
		})
	}
}

func TestNoSequenceOfSlowCommitsHarmsAHealthyMachine(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		simulateObserved(t, func(c *cluster) {
			for range 20 {
				c.term.delay.Store(random.Int64N(int64(12 * time.Second)))
				c.setDocker("c", []linkpb.Observation_Docker{hangs, runs}[random.IntN(2)])
				c.after(time.Duration(random.Int64N(int64(20*time.Second))), 1)

				for _, name := range []string{"a", "b"} {
					if status := c.Store.Read().MachineStatus(name); !status.IsHealthy() || !status.Schedulable {
						t.Fatalf("seed %d: the status of %s is %+v, want it healthy and at work", seed, name, status)
					}
				}
			}
		})
	}
}

func TestServersOfRelease07GetTheCommandThatTheyKnow(t *testing.T) {
	simulateObserved(t, func(c *cluster) {
		c.Change(func(tx *state.WriteTx) { tx.SetNodeVersion(9) })
		c.aOff.Store(true)
		c.after(10*time.Second, 2)

		if got := c.Store.Read().MachineStatus("a"); got.Reachable || !got.Lost {
			t.Errorf("the status of the machine that is off = %+v, want it lost", got)
		}
	})
}
