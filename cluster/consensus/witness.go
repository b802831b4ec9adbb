package consensus

import (
	"context"
	"time"
)

// This file decides whether the clocks are right when they are far ahead of the cluster's time.

const (
	// witnessSkew is how far two clocks may differ that confirm each other.
	witnessSkew = 5 * time.Minute
	// outsideEvery is the shortest time between two questions to the outside, and outsideLimit bounds each.
	outsideEvery = 15 * time.Second
	outsideLimit = 3 * time.Second
)

// OutsideClock asks something outside of the cluster whether a time is the present one, give or take a tolerance.
type OutsideClock func(ctx context.Context, now time.Time, tolerance time.Duration) (agrees, hasAnswered bool)

// witnesses are the sources that can confirm a clock. Only the leader's task uses the fields about the last question.
type witnesses struct {
	synchronized func() bool // whether NTP has set this node's clock
	outside      OutsideClock

	refusedBase int64 // what the outside has last contradicted
	refusedAt   time.Duration
}

// AskOutside adds a witness. It must be called before Consensus.Run.
func (c *Clock) AskOutside(outside OutsideClock) { c.witnesses.outside = outside }

func agree(base, other int64) bool { return time.Duration(base-other).Abs() <= witnessSkew }

// seekWitness lets the cluster's time follow clocks that are far ahead, if they are confirmed. An answer from the outside
// decides, because one wrong time server misleads all machines alike.
func (c *Clock) seekWitness(ctx context.Context, readings []reading) {
	if readings == nil {
		return
	}
	c.read(true)
	if c.HeldStep() == 0 {
		return
	}
	w, base := &c.witnesses, median(readings)
	if agree(base, w.refusedBase) && c.elapsed()-w.refusedAt < outsideEvery {
		return
	}
	var agrees, hasAnswered bool
	if w.outside != nil {
		limited, cancel := context.WithTimeout(ctx, outsideLimit)
		agrees, hasAnswered = w.outside(limited, time.Unix(0, base+int64(c.elapsed())), witnessSkew)
		cancel()
	}
	if !hasAnswered {
		_, others := c.replica.otherVoters()
		agrees = confirm(readings, len(others)+1, c.isSettled())
	}
	if !agrees {
		if hasAnswered {
			w.refusedBase, w.refusedAt = base, c.elapsed()
		}
		return
	}
	c.logger.Info("the cluster's time follows a large step of the clocks", "by", c.HeldStep().Round(time.Second))
	c.mu.Lock()
	c.witnessed = base
	c.mu.Unlock()
	c.read(true)
}

// confirm reports whether the readings confirm their own median: NTP has set a clock that shows it, or most of three or more
// voters show it after all of them were off. Clocks that jump together while the cluster runs have a common cause instead.
func confirm(readings []reading, voters int, hasRun bool) bool {
	base, agreeing := median(readings), 0
	for _, r := range readings {
		if !agree(r.base, base) {
			continue
		}
		if r.synchronized {
			return true
		}
		agreeing++
	}
	return !hasRun && voters >= 3 && agreeing >= Majority(voters)
}
