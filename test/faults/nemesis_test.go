//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/test/harness"
)

// fault is one way to disturb a cluster.
type fault struct {
	name string
	// begin injects the fault. It returns the function that ends it; nil if it has
	// ended already.
	begin func(ctx context.Context, s *injection) (healFunc, error)
	slow  bool // takes longer than a short run may, or needs binaries of its own
	alone bool // never injected together with another fault
}

// healFunc ends a fault.
type healFunc func(ctx context.Context) error

// injection is one fault being injected. It has its own random numbers, so that
// what one fault draws does not change the next.
type injection struct {
	*testbed
	random *rand.Rand
	inUse  *inUse

	service  *service        // nil if it is not checked during this fault
	impaired []*harness.Node // those that visitors cannot rely on
	failures int             // how many nodes count as failed; 0 if the fault hits clients or all nodes
}

// impair notes that the fault hits one more node.
func (s *injection) impair(n *harness.Node) *harness.Node {
	s.impaired = append(s.impaired, n)
	s.failures++
	return n
}

// checkService checks that users are served, for a fault that ends before its begin function returns.
func (s *injection) checkService(ctx context.Context, absent *harness.Node) error {
	if s.service == nil {
		return nil
	}
	return s.service.check(ctx, []*harness.Node{absent})
}

// inUse holds the nodes that concurrent faults have chosen.
type inUse struct {
	mu    sync.Mutex
	nodes []*harness.Node
}

// victim chooses a node that no concurrent fault has, half of the time the leader.
func (s *injection) victim(ctx context.Context) *harness.Node {
	leader, node := s.random.IntN(2) == 0, s.random.IntN(len(s.members()))
	if leader {
		if n := s.leader(ctx); n != nil && s.claim(n) {
			return s.impair(n)
		}
	}
	for i := range s.members() {
		if n := s.members()[(node+i)%len(s.members())]; s.claim(n) {
			return s.impair(n)
		}
	}
	return s.impair(s.members()[node])
}

func (s *injection) claim(n *harness.Node) bool {
	s.inUse.mu.Lock()
	defer s.inUse.mu.Unlock()
	if slices.Contains(s.inUse.nodes, n) {
		return false
	}
	s.inUse.nodes = append(s.inUse.nodes, n)
	return true
}

// leader returns the leading node, nil if none is found at once.
func (s *injection) leader(ctx context.Context) *harness.Node {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	n, err := s.cluster.Leader(ctx)
	if err != nil {
		return nil
	}
	return n
}

// between draws a time.
func (s *injection) between(least, most time.Duration) time.Duration {
	return least + time.Duration(s.random.Int64N(int64(most-least)))
}

// plan draws faults. The same seed draws the same.
type plan struct {
	faults []fault
	random *rand.Rand
	deck   []fault // those left before any is repeated
	mix    bool    // sometimes two at a time
}

func newPlan(seed uint64, faults []fault, mix bool) *plan {
	return &plan{faults: faults, random: rand.New(rand.NewPCG(seed, 0)), mix: mix}
}

// next returns the faults of the next step.
func (p *plan) next() []fault {
	if len(p.deck) == 0 {
		p.deck = slices.Clone(p.faults)
		p.random.Shuffle(len(p.deck), func(i, j int) { p.deck[i], p.deck[j] = p.deck[j], p.deck[i] })
	}
	step := p.deck[:1:1]
	p.deck = p.deck[1:]
	other, both := p.faults[p.random.IntN(len(p.faults))], p.random.IntN(3) == 0
	if p.mix && both && !step[0].alone && !other.alone && other.name != step[0].name {
		step = append(step, other)
	}
	return step
}

// nemesis injects faults into a cluster.
type nemesis struct {
	testbed *testbed
	seed    uint64
	plan    *plan
	service *service
	judged  []string      // the names of the faults during which the service is checked; nil: all
	hold    time.Duration // how long a fault lasts at most
	quiet   time.Duration // pause between faults
	steps   int
	worst   time.Duration // longest recovery so far
}

// run injects faults until the time is over and each fault was injected once.
func (n *nemesis) run(ctx context.Context, duration time.Duration) error {
	until := time.Now().Add(duration)
	for time.Now().Before(until) || n.steps < len(n.plan.faults) {
		if err := n.step(ctx); err != nil {
			return err
		}
	}
	n.testbed.timeline.note("%d steps; the cluster was healthy again at most %s after a fault", n.steps, n.worst.Round(time.Millisecond))
	return nil
}

// step begins one or two faults, ends them after a while, and waits for the
// cluster to be healthy.
func (n *nemesis) step(ctx context.Context) error {
	n.steps++
	if err := n.service.follow(ctx); err != nil {
		return err
	}
	names, err := n.inject(ctx, n.plan.next())
	if err != nil {
		return fmt.Errorf("step %d: %w", n.steps, err)
	}

	took, err := n.testbed.recover(ctx)
	if err != nil {
		return fmt.Errorf("step %d, after %s: %w", n.steps, names, err)
	}
	n.testbed.timeline.note("healthy again %s after %s", took.Round(time.Millisecond), names)
	n.worst = max(n.worst, took)
	harness.Pause(ctx, n.quiet)
	return ctx.Err()
}

// inject begins faults, checks the service of users if the faults leave a majority, and ends the faults.
func (n *nemesis) inject(ctx context.Context, faults []fault) (names string, _ error) {
	var heals []healFunc
	var impaired []*harness.Node
	chosen, failures, isJudged := &inUse{}, 0, true
	for i, f := range faults {
		names = strings.TrimPrefix(names+" and "+f.name, " and ")
		s := &injection{testbed: n.testbed, inUse: chosen, random: rand.New(rand.NewPCG(n.seed, uint64(n.steps)<<8|uint64(i)))}
		if n.judged == nil || slices.Contains(n.judged, f.name) {
			s.service = n.service
		}
		end, err := f.begin(ctx, s)
		if err != nil {
			return names, fmt.Errorf("begin %s: %w", f.name, err)
		}
		if end != nil {
			heals = append(heals, end)
		}
		impaired, failures = append(impaired, s.impaired...), failures+s.failures
		isJudged = isJudged && s.service != nil && s.failures > 0
	}
	if len(heals) == 0 {
		return names, nil
	}

	// The faults last until users have been served, so that their end cannot be what has helped.
	until := time.Now().Add(n.lasts(rand.New(rand.NewPCG(n.seed, uint64(n.steps)))))
	var failed error
	if isJudged && 2*failures < n.testbed.size {
		if err := n.service.check(ctx, impaired); err != nil {
			failed = fmt.Errorf("during %s: %w", names, err)
		}
	}
	harness.Pause(ctx, time.Until(until))

	if err := healAll(ctx, heals); err != nil {
		failed = errors.Join(failed, fmt.Errorf("end %s: %w", names, err))
	}
	return names, failed
}

// lasts draws how long a fault lasts: now and then longer than clients wait for
// an answer, so that the outcome of calls is unknown.
func (n *nemesis) lasts(random *rand.Rand) time.Duration {
	least, most := n.hold/3, n.hold
	if n.plan.mix && random.IntN(6) == 0 {
		least, most = 2*n.hold, 3*n.hold
	}
	return least + time.Duration(random.Int64N(int64(most-least)))
}

// healAll ends faults at the same time: a node may only be able to start when
// another fault has ended.
func healAll(ctx context.Context, heals []healFunc) error {
	ended := make(chan error, len(heals))
	for _, end := range heals {
		go func() { ended <- end(ctx) }()
	}
	var failed []error
	for range heals {
		failed = append(failed, <-ended)
	}
	return errors.Join(failed...)
}
