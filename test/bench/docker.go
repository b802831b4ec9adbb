package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
)

const (
	dockerName = "docker"
	dockerRuns = 9
)

// dockerFiles are a project whose image changes with the file "version".
func dockerFiles() map[string]string {
	return map[string]string{
		"Dockerfile": "FROM busybox\nCOPY version /www/index.html\nCMD exec httpd -f -p \"$PORT\" -h /www\n",
		"waypoint.hcl": `project = "docker"
app "web" {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {}
  }
}
`,
	}
}

// measureDocker compares "waypoint up" of a changed Dockerfile, from the start of the command to the
// end of the old version, with "docker build" and "docker run".
func measureDocker(ctx context.Context, shared *harness.Cluster) ([]row, error) {
	if err := dockerd.Start(); err != nil {
		return nil, err
	}
	return fresh(ctx, shared, dockerName, func(c *harness.Cluster) ([]row, error) {
		c.WorkDir = c.Dir
		for name, text := range dockerFiles() {
			if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600); err != nil {
				return nil, err
			}
		}
		defer func() { _, _ = c.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve") }() // the engine ends next
		r := row{name: "docker: up of a changed Dockerfile", unit: "s", peer: "docker build, docker run", bar: bar{ratioAtMost, 1.3}}
		for n := range 1 + dockerRuns {
			ours, err := timeChange(c, 2*n, func() error { _, err := c.Run(ctx, "up"); return err })
			if err != nil {
				return nil, err
			}
			theirs, err := timeChange(c, 2*n+1, func() error {
				const run = "docker build --quiet --tag=bench . && docker run --detach --name=bench --env=PORT=8000 bench"
				_, err := script(ctx, c.Dir, run)
				return err
			})
			if err == nil {
				_, err = script(ctx, c.Dir, "docker rm --force bench")
			}
			if err != nil {
				return nil, err
			}
			if n > 0 { // the first "up" has no old version to stop
				r.samples, r.against = append(r.samples, ours), append(r.against, theirs)
			}
		}
		return []row{r}, nil
	})
}

// timeChange returns how many seconds fn takes after a change of the app.
func timeChange(c *harness.Cluster, version int, fn func() error) (float64, error) {
	if err := os.WriteFile(filepath.Join(c.Dir, "version"), fmt.Append(nil, version), 0o600); err != nil {
		return 0, err
	}
	start := time.Now()
	err := fn()
	return time.Since(start).Seconds(), err
}
