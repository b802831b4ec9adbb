package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"waypoint/test/harness"
)

const updateName = "update"

// updateCompose is a site of four services that stop and start at once, so the whole hold is the product's. It takes
// the version of two of them. Volumes with copies need machines, so it has none.
const updateCompose = `x-service: &service {image: busybox, restart: always, command: [httpd, -f, -p, "8080", -h, /tmp]}
services:
  db: *service
  cache: *service
  worker: {<<: *service, depends_on: [db], environment: {VERSION: "%[1]d"}}
  web:
    <<: *service
    command: [sh, -c, "echo %[1]d >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
    ports: ["8080:8080"]
    depends_on: [db, cache]
`

// measureUpdate measures how long an atomic update holds a visitor.
func measureUpdate(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	return withSwarm(ctx, shared, func(c *harness.Cluster) ([]row, error) {
		up := func(version int, flags ...string) error {
			if err := os.WriteFile(filepath.Join(c.WorkDir, "compose.yaml"), fmt.Appendf(nil, updateCompose, version), 0o600); err != nil {
				return err
			}
			_, err := c.Run(ctx, append([]string{"up"}, flags...)...)
			return err
		}
		if err := up(0); err != nil {
			return nil, err
		}
		held := row{name: "update: hold of a site with four services", unit: "s", bar: bar{atMost, 15}}
		failed := row{name: "update: failed requests", unit: "requests", bar: bar{neverAbove, 0}}
		for version := 1; version <= rounds; version++ {
			var longest time.Duration
			visitor := harness.StartWriter(ctx, func(ctx context.Context, _ int) error {
				began := time.Now()
				_, err := c.Nodes[0].Get(ctx, webHost)
				longest = max(longest, time.Since(began))
				return err
			})
			err := up(version, "-atomic")
			visitor.Stop()
			_, lost, last := visitor.Result()
			held.samples = append(held.samples, longest.Seconds())
			failed.samples = append(failed.samples, float64(lost))
			if err != nil || last != nil {
				return []row{held, failed}, errors.Join(err, last)
			}
		}
		return []row{held, failed}, nil
	})
}
