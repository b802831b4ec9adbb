package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"waypoint/test/harness"
)

// idleRound is how long the CPU time of idle nodes is counted.
const idleRound = 10 * time.Second

// measureIdle measures three nodes that hold a project and do nothing, at the same time as
// those of the peer.
func (o options) measureIdle(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	return fresh(ctx, shared, "idle", func(c *harness.Cluster) ([]row, error) {
		if _, err := harness.Deploy(ctx, c, "idle"); err != nil {
			return nil, err
		}
		peer, err := o.startPeer(ctx, c.Dir)
		if err != nil {
			return nil, err
		}
		defer peer.stop()
		var ours, theirs idleUsage
		for range 1 + rounds {
			if err := errors.Join(harness.Pause(ctx, idleRound), ours.sample(ctx, own{c}), theirs.sample(ctx, peer)); err != nil {
				return nil, err
			}
		}
		return []row{
			{name: "idle: CPU of three nodes", unit: "% of a core", samples: ours.percent, peer: peer.name(), against: theirs.percent, bar: o.beside(bar{ratioAtMost, 1})},
			{name: "idle: resident memory of a node", unit: "MiB", samples: ours.resident, peer: peer.name(), against: theirs.resident},
			{name: "idle: of that, without the pages of its binary", unit: "MiB", samples: ours.own, peer: peer.name(), against: theirs.own, bar: bar{atMost, 20}},
		}, nil
	})
}

// idleUsage is what the nodes of one system use.
type idleUsage struct {
	pids     []int
	cpu      time.Duration // of all nodes until the last sample
	percent  []float64     // of a core, in each round
	resident []float64     // MiB of each node at the last sample
	own      []float64     // the same without the pages of the binary
}

// sample ends a round. The first one, in which the nodes settle, does not count.
func (u *idleUsage) sample(ctx context.Context, s system) (err error) {
	first := u.pids == nil
	if first {
		if u.pids, err = processes(ctx, s); err != nil {
			return err
		}
	}
	before := u.cpu
	u.cpu, u.resident, u.own = 0, nil, nil
	for _, pid := range u.pids {
		used, err := harness.UsageOf(pid)
		if err != nil {
			return err
		}
		binary, err := residentOfBinary(pid)
		if err != nil {
			return err
		}
		u.cpu += used.CPU
		u.own = append(u.own, float64(used.Resident-binary)/mib)
		u.resident = append(u.resident, float64(used.Resident)/mib)
	}
	if !first {
		u.percent = append(u.percent, 100*(u.cpu-before).Seconds()/idleRound.Seconds())
	}
	return nil
}

// residentOfBinary returns how many of a process's resident bytes are unchanged pages of its binary. The kernel shares
// these among processes, and can drop them.
func residentOfBinary(pid int) (total int64, err error) {
	binary, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return 0, err
	}
	mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", pid))
	if err != nil {
		return 0, err
	}
	var isOfBinary bool
	for line := range strings.Lines(string(mappings)) {
		var name string
		var kib int64
		_, _ = fmt.Sscan(line, &name, &kib) // Not all lines have a number.
		switch {
		case !strings.HasSuffix(name, ":"): // This line begins a mapping.
			isOfBinary = strings.HasSuffix(line, " "+binary+"\n")
		case isOfBinary && name == "Rss:":
			total += kib << 10
		case isOfBinary && name == "Anonymous:":
			total -= kib << 10
		}
	}
	return total, nil
}
