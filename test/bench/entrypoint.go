package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"waypoint/test/harness"
)

const (
	settleFor    = 10 * time.Second // before memory is read
	idleFor      = 60 * time.Second
	execSessions = 100
	mib          = 1 << 20
)

// measureEntrypoint measures what the entrypoint costs an application.
func measureEntrypoint(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := need("tini", "gcc"); err != nil {
		return nil, err
	}
	binary, err := os.Stat(filepath.Join(shared.Bin, "waypoint-entrypoint"))
	if err != nil {
		return nil, err
	}
	size := row{name: "entrypoint: binary", unit: "MB", samples: []float64{float64(binary.Size()) / 1e6}, bar: bar{atMost, 11}}
	return fresh(ctx, shared, "entrypoint", func(c *harness.Cluster) ([]row, error) {
		d, err := harness.Deploy(ctx, c, "small")
		if err != nil {
			return nil, err
		}
		rows, err := footprint(ctx, c, d)
		if err != nil {
			return nil, err
		}
		start, err := startTime(ctx, c, d)
		return append(rows, size, start), err
	})
}

// footprint measures memory and CPU of attached instances whose application
// sleeps, each of them a round.
func footprint(ctx context.Context, c *harness.Cluster, d *harness.Deployment) ([]row, error) {
	var instances []*harness.Instance
	defer func() {
		for _, i := range instances {
			i.Stop(10 * time.Second)
		}
	}()
	for range rounds {
		i, err := d.StartInstance(nil, nil, "sleep", "infinity")
		if err != nil {
			return nil, err
		}
		instances = append(instances, i)
	}
	if err := harness.Attached(ctx, c, rounds, time.Minute); err != nil {
		return nil, err
	}
	idle := row{name: "entrypoint: resident, idle", unit: "MiB", bar: bar{atMost, 13}}
	cpu := row{name: fmt.Sprintf("entrypoint: CPU in %.0f idle seconds", idleFor.Seconds()), unit: "s", bar: bar{atMost, 0.05}}
	after := row{name: fmt.Sprintf("entrypoint: resident, after %d exec sessions", execSessions), unit: "MiB", bar: bar{atMost, 15}}
	before, err := usages(ctx, instances, settleFor)
	if err != nil {
		return nil, err
	}
	rested, err := usages(ctx, instances, idleFor)
	if err != nil {
		return nil, err
	}
	for i := range instances {
		idle.samples = append(idle.samples, float64(rested[i].Resident)/mib)
		cpu.samples = append(cpu.samples, (rested[i].CPU - before[i].CPU).Seconds())
	}
	if err := runSessions(ctx, c); err != nil {
		return nil, err
	}
	busy, err := usages(ctx, instances, settleFor)
	if err != nil {
		return nil, err
	}
	for i := range instances {
		after.samples = append(after.samples, float64(busy[i].Resident)/mib)
	}
	return []row{idle, after, cpu}, nil
}

// usages reads what every instance uses, after a while.
func usages(ctx context.Context, instances []*harness.Instance, after time.Duration) ([]harness.Usage, error) {
	if err := harness.Pause(ctx, after); err != nil {
		return nil, err
	}
	var all []harness.Usage
	for _, i := range instances {
		u, err := harness.UsageOf(i.Pid())
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	return all, nil
}

// runSessions runs the exec sessions in every instance, in all of them at once.
func runSessions(ctx context.Context, c *harness.Cluster) error {
	list, err := c.Instances(ctx)
	if err != nil {
		return err
	}
	return parallel(len(list), len(list), func(i int) error {
		for n := range execSessions {
			want := fmt.Sprintf("session %d\n", n)
			out, err := c.Run(ctx, "exec", "-instance="+list[i].GetId(), "--", "printf", want)
			if err != nil {
				return err
			}
			if out != want {
				return fmt.Errorf("exec printed %q, want %q", out, want)
			}
		}
		return nil
	})
}

// need fails early with what to do when a program is missing.
func need(programs ...string) error {
	for _, p := range programs {
		if _, err := exec.LookPath(p); errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s is missing: run \"scripts/setup bench\"", p)
		}
	}
	return nil
}
