package runner_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestFourAppsAreBuiltAtATime(t *testing.T) {
	b := newFixture(t, timeout, 1)
	apps := []string{"a", "b", "c", "d", "e", "web"}
	text := "project = \"shop\"\nparallel = true\n"
	for _, app := range apps {
		text += fmt.Sprintf("app %q {\nbuild {\nuse \"test\" {}\n}\ndeploy {\nuse \"noop\" {}\n}\n}\n", app)
	}
	must.NoError(t, os.WriteFile(filepath.Join(b.dir, "waypoint.hcl"), []byte(text), 0o600))
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: apps}})
	var begun, running atomic.Int32
	fourRun := make(chan struct{})
	b.start(withBuilder(func(ctx context.Context, req *plugin.BuildRequest) error {
		defer running.Add(-1)
		if running.Add(1) > 4 || len(b.deployments()) > 0 {
			t.Errorf("%s is built beside four others, or after a deployment", req.App.Name)
		}
		fmt.Fprint(req.Output, "building ")
		if begun.Add(1) == 4 {
			close(fourRun)
		}
		select {
		case <-fourRun:
		case <-ctx.Done():
		}
		fmt.Fprintln(req.Output, req.App.Name)
		return nil
	}))
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.App = ""
	id := b.submit(spec)
	b.ended(id, jobpb.State_STATE_SUCCEEDED)
	output := b.watch(0, id, nil).text
	for _, line := range []string{"\na   | building a\n", "\nweb | building web\n", "\n==> release web\n"} {
		if !strings.Contains(output, line) {
			t.Errorf("%q is missing in\n%s", line, output)
		}
	}
}

func TestPlatformThatWouldRepeatATaskIsRefused(t *testing.T) {
	b := newFixture(t, timeout, 1)
	b.project("task = true\ndeploy {\nuse \"noop\" {}\n}")
	b.start(nil)
	job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED)
	if !strings.Contains(job.GetError(), "cannot run a command only once: remove task = true") {
		t.Errorf("the error is %q", job.GetError())
	}
}
