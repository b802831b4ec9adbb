// Package collector adapts the garbage collector of a server (GOGC) to its load.
// A busy process gets much memory between two collections, because collections
// cost CPU time. An idle one gets little. A process whose live heap grows, as when
// thousands of clients connect at the same time, gets little too: long-lived objects
// would be spread between garbage, and that memory could not be released later.
//
// A fixed GOGC of 50 was tried instead, in single runs: reads with 32 clients were a
// tenth slower, writes did not differ clearly.
//
// There is one Pace for a process, which its main program starts. The package must
// not know what the process does.
package collector

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"waypoint/internal/task"
)

const (
	interval  = time.Second
	busyRate  = 16 << 20 // bytes allocated per second by a busy process
	idleAfter = 5        // intervals without load until a process counts as idle

	growStep   = 4 << 20 // bytes above the previous maximum that count as growth
	growStepOf = 16      // growth is also at least the previous maximum divided by this
	growAfter  = 3       // intervals without growth until the growth counts as ended

	busyRoom    = 64 << 20 // minimum bytes between two collections while busy
	growRoom    = 32 << 20 // minimum bytes between two collections while the live heap grows
	idleRoom    = 4 << 20  // minimum bytes between two collections while idle
	busyPercent = 100      // lowest GOGC while busy: the room in percent of the live heap
	growPercent = 25
	idlePercent = 25

	idleSpare   = 8 << 20 // unused bytes that are worth releasing when a process becomes idle
	idleSpareOf = 8       // they must also be at least the live heap divided by this

	// whileStarting applies while the process loads a snapshot, because nearly everything that it then allocates stays
	// live.
	whileStarting = 400
	maxPercent    = 1000
)

// Pace sets GOGC for this process.
type Pace struct {
	percent int
	before  uint64 // bytes allocated until the last interval
	idle    int    // intervals in a row without load
	peak    uint64 // largest live heap since the process was idle
	steady  int    // intervals in a row without growth
	set     func(percent int)
	release func() // returns unused memory to the system
}

// Starting sets GOGC for a process that starts. If GOGC is set in the environment,
// that value stays.
func Starting() *Pace {
	p := &Pace{
		steady:  growAfter,
		set:     func(percent int) { debug.SetGCPercent(percent) },
		release: debug.FreeOSMemory,
	}
	if setByUser() {
		p.set, p.release = func(int) {}, func() {}
	}
	p.change(whileStarting)
	return p
}

// setByUser reports whether GOGC was set to another value than the default.
func setByUser() bool {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(sample)
	return sample[0].Value.Uint64() != 100
}

// Run adapts GOGC from the time when started is closed until ctx ends.
func (p *Pace) Run(ctx context.Context, started <-chan struct{}) error {
	select {
	case <-started:
	case <-ctx.Done():
		return ctx.Err()
	}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	collected := make(chan struct{}, 1)
	notify(ctx, collected)
	p.adapt(measure())
	for {
		select {
		case <-tick.C:
			p.adapt(measure())
		case <-collected:
			p.adaptIfBusy(measure())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// notify sends to collected after each collection until ctx ends. It never blocks.
func notify(ctx context.Context, collected chan<- struct{}) {
	mark := new([16]byte) // smaller objects may share their memory with live ones
	runtime.AddCleanup(mark, func(struct{}) {
		task.Wake(collected)
		if ctx.Err() == nil {
			notify(ctx, collected)
		}
	}, struct{}{})
}

// adaptIfBusy adapts GOGC before the next interval if an idle process has become busy:
// with so little memory between collections it would collect all the time.
func (p *Pace) adaptIfBusy(use, allocated, spare uint64) {
	if p.idle >= idleAfter && allocated-p.before >= busyRate {
		p.adapt(use, allocated, spare)
	}
}

// measure returns the live bytes after the last collection, the bytes allocated so
// far, and the bytes that the process holds beyond the live ones.
func measure() (use, allocated, spare uint64) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/stack:bytes"},
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	live := samples[0].Value.Uint64()
	stacks := samples[1].Value.Uint64()
	allocated = samples[2].Value.Uint64()
	var held uint64
	for _, s := range samples[3:] {
		held += s.Value.Uint64()
	}
	return live + stacks, allocated, held - min(held, live)
}

// adapt sets GOGC by what has happened since the last interval.
func (p *Pace) adapt(use, allocated, spare uint64) {
	rate := allocated - p.before
	if p.before == 0 {
		rate = 0 // it was allocated during the start
	}
	p.before = allocated
	p.steady++
	if p.peak != 0 && use > p.peak+max(growStep, p.peak/growStepOf) {
		p.steady = 0
	}
	p.peak = max(p.peak, use)
	p.idle++
	if rate >= busyRate {
		p.idle = 0
	}
	if p.idle == idleAfter && spare >= idleSpare && spare >= use/idleSpareOf {
		p.release()
	}
	var room, minPercent uint64 = busyRoom, busyPercent
	switch {
	case p.idle >= idleAfter:
		room, minPercent = idleRoom, idlePercent
		p.peak = use
	case p.steady < growAfter:
		room, minPercent = growRoom, growPercent
	}
	percent := int(min(max(minPercent, room*100/max(use, 1)), maxPercent))
	// Each change stops the world for a moment.
	if d := percent - p.percent; d > p.percent/8 || -d > p.percent/8 {
		p.change(percent)
	}
}

func (p *Pace) change(percent int) {
	p.percent = percent
	p.set(percent)
}
