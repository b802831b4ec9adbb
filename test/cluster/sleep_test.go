package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const sleepProject = `project = "nap"

app "api" {
  idle = "1s"
  health { http = "/" }
  build {
    use "noop" {}
  }
  deploy {
    use "local" { command = ["${path.project}/sleeper", "api", "${path.project}/addr"] }
  }
}

app "web" {
  idle       = "1s"
  depends_on = { api = "ready" }
  schedule "report" {
    cron    = "0 0 29 2 *"
    command = ["echo", "reported"]
  }
  build {
    use "noop" {}
  }
  deploy {
    use "local" { command = ["${path.project}/sleeper", "web", "${path.project}/addr"] }
  }
}
`

// sleepers is a cluster of real processes with the apps of sleepProject.
type sleepers struct {
	*harness.Cluster
	t *testing.T
}

func startSleepers(t *testing.T, nodes int) sleepers {
	s := sleepers{harness.ForTest(t, binDir), t}
	must.NoError(t, s.Start(t.Context(), nodes))
	s.WorkDir = filepath.Join(s.Dir, "nap")
	harness.Prints(t, exec.Command("go", "build", "-o", filepath.Join(s.WorkDir, "sleeper"), "./testdata/sleeper"), 0, "")
	must.NoError(t, os.WriteFile(filepath.Join(s.WorkDir, "waypoint.hcl"), []byte(sleepProject), 0o600))
	t.Cleanup(func() { _, _ = s.Run(context.WithoutCancel(t.Context()), "destroy", "-auto-approve") })
	s.prints("", "up")
	return s
}

func (s sleepers) prints(text string, args ...string) {
	s.t.Helper()
	harness.Prints(s.t, s.Command(s.t.Context(), args...), 0, text)
}

func (s sleepers) apps() []*deploymentpb.AppStatus {
	s.t.Helper()
	status := &deploymentpb.StatusResponse{}
	must.NoError(s.t, s.Query(s.t.Context(), status, "status"))
	return status.GetApps()
}

// awaitAsleep waits until both apps are asleep and none of their commands runs, and returns the instances.
func (s sleepers) awaitAsleep() (instances []*deploymentpb.Instance) {
	s.t.Helper()
	must.NoError(s.t, harness.Until(s.t.Context(), 2*time.Minute, func() (err error) {
		instances, err = s.Instances(s.t.Context())
		for _, i := range instances {
			attached := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
			if attached && (i.GetPhase() != deploymentpb.Phase_PHASE_ASLEEP || i.GetChildPid() != 0) {
				return fmt.Errorf("an instance is not asleep: %v", i)
			}
		}
		for _, app := range s.apps() {
			if !strings.HasPrefix(app.GetSummary(), "asleep") || !app.GetHealthy() {
				return fmt.Errorf("%s: %s", app.GetApp().GetApp(), app.GetSummary())
			}
		}
		return err
	}))
	return instances
}

// post sends a request that the edge may not repeat.
func (s sleepers) post(node *harness.Node, want string) {
	s.t.Helper()
	if got, err := node.Post(s.t.Context(), "web.localhost", "!"); err != nil || got != want {
		s.t.Fatalf("%s answers %q, want %q: %v", node.Name, got, want, err)
	}
}

func TestIdleAppsSleepUntilTheyAreUsed(t *testing.T) {
	t.Parallel()
	s := startSleepers(t, 2)
	s.awaitAsleep()
	s.post(s.Nodes[0], "!")

	s.awaitAsleep()
	s.prints("", "config", "set", "WORD=new")
	s.post(s.Nodes[1], "new!")

	s.awaitAsleep()
	s.prints("new", "exec", "-app=web", "--", "printenv", "WORD")

	s.awaitAsleep()
	s.prints("reported", "schedule", "run", "-app=web", "report")

	for _, i := range s.awaitAsleep() {
		// A start that has not ended in sleep has failed, as that of web does before api is ready.
		if i.GetSleeps() < 5 || i.GetChildStarts() != i.GetSleeps() {
			t.Errorf("%s has started %d times and slept %d times", i.GetApp().GetApp(), i.GetChildStarts(), i.GetSleeps())
		}
	}
}
