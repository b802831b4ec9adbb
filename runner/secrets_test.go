package runner_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/runner"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/noop"
	"waypoint/test/must"
)

// leakyPlatform prints what it knows.
type leakyPlatform struct {
	noop.Noop
	destroyed chan map[string]string
}

func (p leakyPlatform) Destroy(_ context.Context, req *plugin.DestroyRequest) error {
	p.destroyed <- req.App.Secrets
	fmt.Fprintln(req.Output, "login with", req.App.Secrets["stored"])
	return nil
}

func TestSecretsReachPluginsAndNothingElse(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("build {\n use \"test\" {}\n}\ndeploy {\n use \"leaky\" {}\n}")
	path := filepath.Join(b.dir, "waypoint.hcl")
	src, err := os.ReadFile(path)
	must.NoError(t, err)
	variables := "\nvariable \"given\" { sensitive = true }\nvariable \"stored\" {}\nvariable \"open\" {}\n"
	must.NoError(t, os.WriteFile(path, append(src, variables...), 0o600))
	projects := projectpb.NewProjectServiceClient(b.nodes[0].server.Dial(b.User))
	stored := map[string]string{"stored": "hunter2", "other": "xyzzy"}
	if _, err := projects.ApplyProject(t.Context(), &projectpb.ApplyProjectRequest{Name: "shop", Variables: stored}); err != nil {
		t.Fatal(err)
	}
	built, leaky := make(chan map[string]string, 1), leakyPlatform{destroyed: make(chan map[string]string, 1)}
	b.start(func(c *runner.Config) {
		c.Plugins.Platforms["leaky"] = leaky
		c.Plugins.Builders["test"] = builder(func(_ context.Context, req *plugin.BuildRequest) error {
			built <- req.App.Secrets
			fmt.Fprint(req.Output, "open: visible, stored: hun")
			fmt.Fprint(req.Output, "ter2, given: s3cr3t\n")
			if req.App.Secrets["given"] == "s3cr3t" {
				return nil
			}
			return errors.New("denied for " + req.App.Secrets["given"])
		})
	})
	spec := b.spec(jobpb.Operation_OPERATION_UP)
	spec.Variables = map[string]string{"given": "s3cr3t", "open": "visible"}
	id := b.submit(spec)
	b.ended(id, jobpb.State_STATE_SUCCEEDED)
	if got, want := <-built, map[string]string{"given": "s3cr3t", "stored": "hunter2", "other": "xyzzy"}; !maps.Equal(got, want) {
		t.Errorf("the builder got %v", got)
	}
	if got := b.watch(0, id, nil).text; !strings.Contains(got, "open: visible, stored: ***, given: ***\n") {
		t.Errorf("the output is %s", got)
	}

	spec.Variables["given"] = "wrong-password"
	id = b.submit(spec)
	job := b.ended(id, jobpb.State_STATE_FAILED)
	<-built
	record := fmt.Sprint(job, b.Store.Read().Builds(&apppb.Ref{Project: "shop"}, 0))
	if strings.Contains(record, "wrong-password") || !strings.Contains(job.GetError(), "denied for ***") || !strings.Contains(job.GetStages()[0].GetMessage(), "denied for ***") {
		t.Errorf("the records are %s", record)
	}

	id = b.submit(b.spec(jobpb.Operation_OPERATION_DESTROY))
	b.ended(id, jobpb.State_STATE_SUCCEEDED)
	if got := <-leaky.destroyed; !maps.Equal(got, stored) {
		t.Errorf("destroying got %v", got)
	}
	if got := b.watch(0, id, nil).text; !strings.Contains(got, "login with ***\n") {
		t.Errorf("the output is %s", got)
	}
}

func TestJobFailsIfItsVariablesCannotBeDecrypted(t *testing.T) {
	b := newFixture(t, 15*time.Second, 1)
	b.project("")
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Variables: []*projectpb.Variable{{Name: "a", Sealed: []byte("damaged")}}}})
	b.start(nil)
	if job := b.ended(b.submit(b.spec(jobpb.Operation_OPERATION_UP)), jobpb.State_STATE_FAILED); !strings.Contains(job.GetError(), "decrypt the project's variable a") {
		t.Errorf("job %v", job)
	}
}
