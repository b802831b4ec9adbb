package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/test/harness"
)

const starts = 63

// stamp is the smallest application: it prints when it started, by the monotonic
// clock, in nanoseconds.
const stamp = `#include <stdio.h>
#include <time.h>

int main(void) {
	struct timespec now;
	clock_gettime(CLOCK_MONOTONIC, &now);
	printf("%lld\n", now.tv_sec * 1000000000LL + now.tv_nsec);
	return 0;
}
`

// startTime measures the time from before the start of a process to the first
// instruction of its application: of the entrypoint with a healthy cluster and of
// tini, in turn.
func startTime(ctx context.Context, c *harness.Cluster, d *harness.Deployment) (row, error) {
	r := row{name: "entrypoint: start to the application's first instruction", unit: "ms", peer: "tini", bar: bar{ratioAtMost, 8}}
	child, err := compile(ctx, c.Dir)
	if err != nil {
		return r, err
	}
	for range starts {
		ours, err := startOnce(ctx, d, filepath.Join(c.Bin, "waypoint-entrypoint"), child)
		if err != nil {
			return r, err
		}
		theirs, err := startOnce(ctx, d, "tini", "-s", "--", child)
		if err != nil {
			return r, err
		}
		r.samples, r.against = append(r.samples, ours), append(r.against, theirs)
	}
	return r, nil
}

func compile(ctx context.Context, dir string) (string, error) {
	source, binary := filepath.Join(dir, "stamp.c"), filepath.Join(dir, "stamp")
	if err := os.WriteFile(source, []byte(stamp), 0o600); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, "gcc", "-O2", "-static", "-o", binary, source).CombinedOutput(); err != nil {
		return "", fmt.Errorf("compile %s: %w\n%s", source, err, out)
	}
	return binary, nil
}

// startOnce returns the milliseconds that one start took.
func startOnce(ctx context.Context, d *harness.Deployment, argv ...string) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env = d.Environ()
	before, err := monotonic()
	if err != nil {
		return 0, err
	}
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("%v: %w", argv, err)
	}
	at, err := strconv.ParseInt(string(bytes.TrimSpace(out)), 10, 64)
	return float64(at-before) / 1e6, err
}

func monotonic() (int64, error) {
	var now unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now)
	return now.Nano(), err
}
