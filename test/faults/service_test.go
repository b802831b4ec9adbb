//go:build linux

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"waypoint/api/logspb"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/harness"
)

const (
	// siteInstances are enough that most victims are the home of one.
	siteInstances = 3
	// serviceLimit bounds each thing that a user waits for during a fault. It only tells "slow" from "never":
	// "make bench-partial" measures the times.
	serviceLimit = 45 * time.Second
)

// idleProject is deployed during faults. Its stages do nothing, so its time is that of the cluster.
const idleProject = `project = "idle"

app "none" {
  build {
    use "noop" {}
  }
  deploy {
    use "noop" {}
  }
}
`

// service does what users do, with commands that know all servers. Unlike a workload it tolerates no failure, and so it
// runs only while a minority of the servers has a fault.
type service struct {
	testbed    *testbed
	site, idle *harness.Cluster // the cluster, with commands that run in the folder of that project
	logs       *harness.LogReader
	rounds     int
	longest    map[string]time.Duration // by the name of a check

	mu     sync.Mutex
	newest map[string]string // the last log line of each instance of the site
}

// startService deploys a site, in a healthy cluster. The caller must call stop, also after an error.
func startService(ctx context.Context, w *testbed) (*service, error) {
	site, idle := *w.cluster, *w.cluster
	s := &service{testbed: w, site: &site, idle: &idle, longest: map[string]time.Duration{}, newest: map[string]string{}}

	idle.WorkDir = filepath.Join(w.dir, "idle")
	if err := os.Mkdir(idle.WorkDir, 0o700); err != nil {
		return s, err
	}
	if err := os.WriteFile(filepath.Join(idle.WorkDir, "waypoint.hcl"), []byte(idleProject), 0o600); err != nil {
		return s, err
	}
	if _, err := idle.Run(ctx, "init"); err != nil {
		return s, err
	}

	self, err := os.Executable()
	if err != nil {
		return s, err
	}
	if err := harness.DeployWeb(ctx, s.site, siteInstances, self, appCommand); err != nil {
		return s, err
	}

	// A rolling restart would add 17 s to each check.
	_, err = s.site.Run(ctx, "config", "policy", "-max-unavailable=100%")
	return s, err
}

// follow makes sure that a reader of the site's logs runs before a fault begins. The last one may have ended without a quorum.
func (s *service) follow(ctx context.Context) (err error) {
	if s.logs != nil && !task.IsClosed(s.logs.Ended()) {
		return nil
	}
	take := func(b *logspb.Batch) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, line := range b.GetLines() {
			s.newest[b.GetInstanceId()] = string(line.GetData())
		}
	}
	s.logs, err = s.site.ReadLogs(ctx, take, func(error) {}) // The workload "logs" checks the answers.
	return err
}

// stop ends the site's processes, and notes the longest times.
func (s *service) stop(ctx context.Context) error {
	if s.logs != nil {
		s.logs.Stop()
	}
	s.testbed.timeline.note("users were served during %d faults; the longest waits: %v", s.rounds, s.longest)
	_, err := s.site.Run(context.WithoutCancel(ctx), "destroy", "-auto-approve")
	return err
}

// check returns what does not work now. Visitors do not ask the impaired nodes.
func (s *service) check(ctx context.Context, impaired []*harness.Node) error {
	s.rounds++
	word := fmt.Sprint("round-", s.rounds)
	command := func(c *harness.Cluster, args ...string) step {
		return func(ctx context.Context) error {
			_, err := c.Run(ctx, args...)
			return err
		}
	}

	var deployErr, jobErr error
	var deploying sync.WaitGroup
	deploying.Go(func() { deployErr = s.timed(ctx, "up", command(s.idle, "up")) })
	deploying.Go(func() {
		jobErr = s.timed(ctx, "a job on a runner", command(s.idle, "up", "-remote", "-workspace=remote"))
	})

	// Each of these needs the one before. A line with the word shows both that an instance has got it, and that logs flow.
	err := s.timed(ctx, "a write", command(s.site, "config", "set", wordVariable+"="+word))
	if err == nil {
		err = s.timed(ctx, "configuration and logs", eventually(func(context.Context) error { return s.haveLogged(word) }))
	}
	if err == nil {
		err = s.timed(ctx, "requests", eventually(func(ctx context.Context) error { return s.visit(ctx, impaired) }))
	}
	if err == nil {
		err = s.timed(ctx, "exec", s.exec)
	}

	if err != nil {
		list, _ := s.site.Run(ctx, "instance", "list")
		err = fmt.Errorf("%w\n%s", err, list)
	}

	deploying.Wait()
	return errors.Join(err, deployErr, jobErr)
}

// exec runs a command in an instance. If a link breaks just while a session opens, only the user can decide to run it again.
func (s *service) exec(ctx context.Context) error {
	for {
		_, err := s.site.Run(ctx, "exec", "--", "true")
		if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "the command may have been started") {
			return err
		}
	}
}

// step is one thing that a user does, or waits for.
type step func(context.Context) error

func eventually(holds step) step {
	return func(ctx context.Context) error {
		return harness.Until(ctx, serviceLimit, func() error { return holds(ctx) })
	}
}

func (s *service) timed(ctx context.Context, name string, do step) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(serviceLimit))
	defer cancel()
	began := time.Now()
	if err := do(ctx); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.longest[name] = max(s.longest[name], time.Since(began).Round(100*time.Millisecond))
	return nil
}

func (s *service) haveLogged(word string) error {
	if task.IsClosed(s.logs.Ended()) {
		return errors.New(`"waypoint logs -f" has ended`)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	count := 0
	for _, line := range s.newest {
		if strings.TrimSpace(line) == word {
			count++
		}
	}
	if count != siteInstances {
		return fmt.Errorf("the last lines of the instances are %v, want %q from %d", s.newest, word, siteInstances)
	}
	return nil
}

// visit asks each healthy node as often as the site has instances, because a node takes them in turn.
func (s *service) visit(ctx context.Context, impaired []*harness.Node) error {
	for _, n := range s.testbed.members() {
		if slices.Contains(impaired, n) {
			continue
		}
		for range siteInstances {
			if err := s.testbed.get(ctx, s.testbed.host(harness.UserRole, 0), n); err != nil {
				return err
			}
		}
	}
	return nil
}
