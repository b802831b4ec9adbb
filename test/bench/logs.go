package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"waypoint/test/harness"
)

const (
	writers    = 6
	burstLines = 100_000
	paceFor    = 2 * time.Second // that a pace is held
)

// measureLogs measures lines from applications through their entrypoints, three
// nodes and one following command.
func measureLogs(ctx context.Context, c *harness.Cluster) ([]row, error) {
	many, err := withWriters(ctx, c, "many", writers, lossFreePace)
	if err != nil {
		return many, err
	}
	one, err := withWriters(ctx, c, "one", 1, bursts)
	return append(many, one...), err
}

// logWriters is instances of a deployment that write lines on a signal, and a
// reader that follows them.
type logWriters struct {
	cluster   *harness.Cluster
	order     string // the file that says how many lines, and at which pace
	instances []*harness.Instance
	reader    *logReader
}

// withWriters measures with n instances and a reader that follows all of them,
// and stops them.
func withWriters(ctx context.Context, c *harness.Cluster, project string, n int, measure func(context.Context, *logWriters) ([]row, error)) ([]row, error) {
	s := &logWriters{cluster: c, order: filepath.Join(c.Dir, project+".order")}
	defer s.close()
	if err := s.set(ctx, project, n); err != nil {
		return nil, err
	}
	return measure(ctx, s)
}

func (s *logWriters) set(ctx context.Context, project string, n int) error {
	d, err := harness.Deploy(ctx, s.cluster, project)
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	for range n {
		i, err := d.StartInstance(nil, nil, self, appCommand, s.order)
		if err != nil {
			return err
		}
		s.instances = append(s.instances, i)
	}
	if err := harness.Attached(ctx, s.cluster, n, time.Minute); err != nil {
		return err
	}
	if s.reader, err = follow(ctx, s.cluster); err != nil {
		return err
	}
	return harness.Until(ctx, 30*time.Second, func() error {
		if got := s.reader.others.Load(); got < int64(n) {
			return fmt.Errorf("%d of %d instances appear in the log", got, n)
		}
		return nil
	})
}

// write makes every instance write its lines and waits until all have arrived or
// were reported lost. A line that arrives twice or out of order is an error.
func (s *logWriters) write(ctx context.Context, lines, pace int) (got tally, took time.Duration, err error) {
	if err := os.WriteFile(s.order, fmt.Appendf(nil, "%d %d\n", lines, pace), 0o600); err != nil {
		return got, 0, err
	}
	before := s.reader.tally()
	start := time.Now()
	for _, i := range s.instances {
		i.Signal(syscall.SIGUSR1)
	}
	got, err = s.reader.settled(ctx, before, int64(lines*len(s.instances)), time.Minute)
	return got, time.Unix(0, s.reader.newest.Load()).Sub(start), errors.Join(err, s.reader.wrong())
}

// close stops the instances and the reader.
func (s *logWriters) close() {
	if s.reader != nil {
		s.reader.stop()
	}
	for _, i := range s.instances {
		i.Signal(syscall.SIGTERM)
	}
	for _, i := range s.instances {
		i.Stop(10 * time.Second)
	}
}

// bursts lets one instance write many lines at once.
func bursts(ctx context.Context, s *logWriters) ([]row, error) {
	lost := row{name: fmt.Sprintf("logs: burst of %d lines of one instance, lost", burstLines), unit: "lines", bar: bar{neverAbove, 0}}
	for range rounds {
		got, _, err := s.write(ctx, burstLines, 0)
		if err != nil {
			return nil, err
		}
		lost.samples = append(lost.samples, float64(got.lost))
	}
	return []row{lost}, nil
}

// lossFreePace raises the pace of all instances together, step by step, until
// lines are lost. Each round's figure is the rate that
// arrived in the last step before; 0 if there was none.
func lossFreePace(ctx context.Context, s *logWriters) ([]row, error) {
	const from, step, steps = 90_000, 30_000, 6
	r := row{name: fmt.Sprintf("logs: %d instances, highest pace tried without loss", writers), unit: "lines/s", bar: bar{atLeast, 100_000}}
	for range rounds {
		best := 0.0
		for pace := from; pace < from+steps*step; pace += step {
			each := pace / len(s.instances)
			got, took, err := s.write(ctx, int(float64(each)*paceFor.Seconds()), each)
			if err != nil {
				return nil, err
			}
			rate := float64(got.lines) / took.Seconds()
			if got.lost > 0 {
				break
			}
			best = max(best, rate)
		}
		r.samples = append(r.samples, best)
	}
	return []row{r}, nil
}
