package consensus

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/nodepb"
	"waypoint/internal/pace"
)

const (
	// maxSkew is how far a node's clock may be off before the difference is logged.
	maxSkew = 30 * time.Second
	// maxStep is how far the cluster's time follows the clocks forward without a witness. A larger
	// step may be a mistake, such as a boot with a wrong year, and cannot be taken back.
	maxStep = 24 * time.Hour
	// maxSilence is the longest time that the leader goes without a log entry, because the others learn the
	// time from entries.
	maxSilence = 30 * time.Second
	// While the cluster's time is ahead of the clocks, it loses one part in slowdown
	// until they have caught up.
	slowdown = 10
)

// Clock is the cluster's time, which log entries carry. Requests, tokens and ages are
// checked against it, so it must be the same everywhere and must not depend on a
// single node's clock: it advances monotonically from the newest entry, and the
// leader aligns it with the median of the voters' clocks. It steps forward at once
// but never steps back or stops: when it is ahead it runs a little slower. If the clocks
// are more than a day ahead, it goes on without them until the step has a witness: see seekWitness
// and AcceptAsLeader. Times are unix nanoseconds here.
type Clock struct {
	replica    *Replica
	leadership *leadership
	peers      Peers
	local      func() time.Time
	witnesses  witnesses
	tuning     Tuning
	logger     hclog.Logger
	started    time.Duration // zero of the monotonic time
	synced     atomic.Bool   // the state has been current since this node started
	caughtUp   chan struct{} // closed when synced is set

	mu        sync.Mutex
	lastEntry int64         // time of the newest entry that was seen
	value     int64         // the cluster's time at the monotonic time in at
	at        time.Duration // monotonic time at which value was computed
	base      int64         // median of the voters' clocks at monotonic time 0, or 0 if it is unknown
	// settled says that the cluster's time has agreed with some node's clock since all nodes were last stopped.
	// Until then, a large step may just be the time for which the cluster was down.
	settled   bool
	witnessed int64           // the last value of base that a witness has confirmed
	held      time.Duration   // how far the clocks are ahead if the cluster's time does not follow them; otherwise 0
	warned    bool            // whether logSkew has last seen a step that is held
	skewed    map[string]bool // nodes whose clocks are known to be off
}

func newClock(r *Replica, l *leadership, cfg *Config) *Clock {
	return &Clock{
		replica:    r,
		leadership: l,
		peers:      cfg.Peers,
		local:      cfg.LocalTime,
		witnesses:  witnesses{synchronized: cfg.Synchronized},
		tuning:     cfg.Tuning,
		logger:     cfg.Logger,
		started:    sinceBoot(),
		skewed:     make(map[string]bool),
		caughtUp:   make(chan struct{}),
	}
}

// Now returns the cluster's time: this node's estimate of the time that a log
// entry would carry now. A node that has not caught up yet also considers its own
// clock.
func (c *Clock) Now() time.Time {
	leads := c.leadership.leading() != nil
	now := c.read(leads)
	if leads || c.Synced() {
		return now
	}
	if local := c.local(); local.After(now) {
		return local
	}
	return now
}

// Latest is like Now, but returns the time of the clocks while the cluster's time does not follow them. Tokens expire by it.
func (c *Clock) Latest() time.Time { return c.Now().Add(c.HeldStep()) }

// Offset returns how far this node's clock is ahead of the cluster's time. It is 0 until the node has caught up.
func (c *Clock) Offset() time.Duration {
	if !c.Synced() {
		return 0
	}
	return c.local().Sub(c.Now())
}

// Compare tells the leader about this node's clock. Both also say whether they know that the cluster's time has agreed
// with some node's clock since all nodes were last stopped, so that this fact survives a rolling restart.
func (c *Clock) Compare(req *nodepb.ConfirmRequest) *nodepb.ConfirmResponse {
	c.mu.Lock()
	c.settled = c.settled || req.GetClockSettled()
	if req.ClocksAhead != nil && c.base == 0 {
		c.held = time.Duration(req.GetClocksAhead())
	}
	c.mu.Unlock()
	return &nodepb.ConfirmResponse{
		Time:              c.local().UnixNano(),
		ClockSettled:      c.isSettled(),
		ClockSynchronized: c.witnesses.synchronized(),
	}
}

// HeldStep returns how far the clocks of most voters are ahead of the cluster's time, if the cluster's
// time does not follow them. Otherwise it returns 0. A follower learns it from the leader.
func (c *Clock) HeldStep() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.held
}

// Synced reports whether this node's state has been current since it started. From
// then on only the cluster's time counts.
func (c *Clock) Synced() bool { return c.synced.Load() }

// WhenSynced returns a channel that is closed once Synced is true. Until then the state may be
// as old as the last snapshot.
func (c *Clock) WhenSynced() <-chan struct{} { return c.caughtUp }

func (c *Clock) markSynced() {
	if !c.synced.Load() && !c.synced.Swap(true) {
		close(c.caughtUp)
	}
}

// elapsed returns the monotonic time.
func (c *Clock) elapsed() time.Duration { return sinceBoot() - c.started }

func (c *Clock) read(leads bool) time.Time {
	// The system call comes before the lock, which every call takes, because it can take long on a busy machine.
	at := c.elapsed()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.advance(at, unixNano(c.replica.store.Meta().Time), leads)
	return time.Unix(0, c.value).UTC()
}

// advance advances the time to the monotonic time at. A follower adopts the time of
// the leader's entries; a leader applies its entries shortly after it has stamped
// them.
func (c *Clock) advance(at time.Duration, lastEntry int64, leads bool) {
	passed := int64(max(at-c.at, 0))
	next := c.value + passed
	if lastEntry != c.lastEntry {
		c.lastEntry = lastEntry
		if time.Duration(lastEntry-next) > maxStep {
			c.held = 0 // The leader has taken the step.
		}
		if lastEntry > next || !leads {
			next = lastEntry
		}
	}
	if leads && c.base != 0 {
		median := c.base + int64(at)
		c.held = time.Duration(median - next)
		if c.held <= maxStep || agree(c.base, c.witnessed) {
			c.held = 0
			// A time that is behind the median steps forward to it. A time that is ahead runs
			// slower, but does not fall behind the newest entry.
			slowed := max(lastEntry, c.value+passed-passed/slowdown)
			next = max(median, min(next, slowed))
		}
	}
	c.value = next
	c.at = max(at, c.at)
}

// follow reads the time regularly, so that the Clock notices each new entry soon after it arrives.
func (c *Clock) follow(ctx context.Context) error {
	for range pace.Ticks(ctx, time.Second) {
		now := c.read(c.leadership.leading() != nil)
		if c.local().Sub(now).Abs() < maxSkew {
			c.setSettled()
		}
	}
	return nil
}

// runAsLeader compares the clocks while this node leads, and appends an entry if the
// newest is old.
func (c *Clock) runAsLeader(ctx context.Context, term *LeaderTerm) error {
	tick := time.NewTicker(c.tuning.Clocks)
	defer tick.Stop()
	for {
		readings := c.compare(ctx, true)
		c.seekWitness(ctx, readings)
		now := c.Now()
		c.logSkew(readings)
		if now.Sub(c.replica.store.Meta().Time) > maxSilence {
			if _, err := term.Apply(ctx, Noop()); err != nil {
				c.logger.Debug("cannot send the time to the other nodes", "error", err)
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			c.setBase(0)
			return nil
		}
	}
}

// startTerm makes sure that a new leader does not stamp entries with a time from long
// ago. A leader that was in sync as a follower need not wait for the others. After all
// nodes have restarted, the others may not have loaded the list of members yet and
// refuse to answer. So startTerm retries with growing timeouts before it falls back to this node's
// clock, which alone is not enough for a large step.
func (c *Clock) startTerm(ctx context.Context) {
	c.setBase(0)
	if c.Synced() {
		return
	}
	for timeout := c.tuning.Confirm / 16; timeout <= c.tuning.Confirm && ctx.Err() == nil; timeout *= 2 {
		limited, cancel := context.WithTimeout(ctx, timeout)
		readings := c.compare(limited, false)
		if readings == nil {
			<-limited.Done()
		}
		cancel()
		if readings != nil {
			c.seekWitness(ctx, readings)
			return
		}
	}
	c.setBase(c.localBase())
}

// localBase returns the time of this node's clock at monotonic time 0.
func (c *Clock) localBase() int64 { return unixNano(c.local()) - int64(c.elapsed()) }

func (c *Clock) setBase(base int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.base = base
}

func (c *Clock) setSettled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settled = true
}

func (c *Clock) isSettled() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.settled
}

// reading is the time of a node's clock at this node's monotonic time 0.
type reading struct {
	id           string
	base         int64 // 0 if the node has not answered
	synchronized bool
}

// compare asks the voters for their clocks, all of them or until a majority has
// answered, and sets the base to the median. It returns nil if no majority has
// answered.
func (c *Clock) compare(ctx context.Context, all bool) []reading {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, c.tuning.Confirm)
	defer cancel()
	need, others := c.replica.otherVoters()
	readings := []reading{{c.replica.id, c.localBase(), c.witnesses.synchronized()}}
	answers := make(chan reading, len(others))
	for _, id := range others {
		asking.Go(func() { answers <- c.ask(ctx, id) })
	}
	for pending := len(others); pending > 0; pending-- {
		if !all && len(readings)-1 >= need {
			break
		}
		if r := <-answers; r.base != 0 {
			readings = append(readings, r)
		}
	}
	if len(readings)-1 < need {
		return nil
	}
	c.setBase(median(readings))
	return readings
}

// median returns the reading in the middle, or the earlier of two. A time that is
// behind can be corrected at once, but a time that is ahead only by waiting.
func median(readings []reading) int64 {
	sorted := slices.SortedFunc(slices.Values(readings), func(a, b reading) int { return cmp.Compare(a.base, b.base) })
	return sorted[(len(sorted)-1)/2].base
}

func (c *Clock) ask(ctx context.Context, id string) reading {
	conn, err := c.peers.Peer(id)
	if err != nil {
		return reading{id: id}
	}
	ahead := int64(c.HeldStep())
	request := &nodepb.ConfirmRequest{ClockSettled: c.isSettled(), ClocksAhead: &ahead}
	sent := c.elapsed()
	resp, err := nodepb.NewNodeServiceClient(conn).Confirm(ctx, request)
	if err != nil || resp.GetTime() == 0 {
		return reading{id: id}
	}
	if resp.GetClockSettled() {
		c.setSettled()
	}
	// The node is assumed to have read its clock halfway through the call.
	readAt := sent + (c.elapsed()-sent)/2
	return reading{id, resp.GetTime() - int64(readAt), resp.GetClockSynchronized()}
}

// logSkew warns of each node whose clock has become wrong, and of a step that an operator must accept.
// It does not repeat a warning while the cause lasts.
func (c *Clock) logSkew(readings []reading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	trusted := c.base // the time that the clocks are compared with, at monotonic time 0
	isHeld := c.held > 0
	if isHeld {
		trusted = c.value - int64(c.at)
	}
	if isHeld != c.warned {
		c.warned = isHeld
		if isHeld {
			c.logger.Warn("the clocks of most nodes are far ahead of the cluster's time, which does not follow them: "+
				"set them, or if they are right, run \"waypoint operator clock accept\"",
				"by", time.Duration(c.base-trusted).Round(time.Second))
		}
	}
	for _, r := range readings {
		by := time.Duration(r.base - trusted)
		if skewed := by.Abs() > maxSkew; skewed != c.skewed[r.id] {
			c.skewed[r.id] = skewed
			if skewed {
				c.logger.Warn("a node's clock is wrong: the cluster does not depend on it, but set it",
					"node", r.id, "by", by.Round(time.Second))
			}
		}
	}
}
