package kubernetes

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/runner/plugin"
	"waypoint/test/kubenode"
	"waypoint/test/must"
)

// patience is how long tests wait for a cluster.
const patience = 3 * time.Minute

// body is the text of a body.
type body string

func (b body) Decode(target any, _ map[string]map[string]string) error {
	file, diags := hclsyntax.ParseConfig([]byte(b), "body.hcl", hcl.InitialPos)
	if !diags.HasErrors() {
		diags = gohcl.DecodeBody(file.Body, nil, target)
	}
	if diags.HasErrors() {
		return diags
	}
	return nil
}

// request returns a request to deploy an image that runs until it is stopped.
func request(t *testing.T, sequence uint64, text string) (*plugin.DeployRequest, *bytes.Buffer) {
	t.Helper()
	output := &bytes.Buffer{}
	return &plugin.DeployRequest{
		App: plugin.App{Project: "shop", Name: "web", Workspace: "default", Dir: t.TempDir()}, Body: body(text),
		Artifact: &plugin.Artifact{Image: &plugin.Image{Name: kubenode.Busybox, Pushed: true}},
		ID:       ids.New(), Sequence: sequence, Output: output,
	}, output
}

// run plans and starts a deployment, and destroys it after the test.
func run(t *testing.T, req *plugin.DeployRequest) (*plugin.Plan, *plugin.Deployment) {
	t.Helper()
	unnamed := *req
	unnamed.ID, unnamed.Sequence = "", 0
	plan, err := Platform{}.Plan(t.Context(), &unnamed)
	must.NoError(t, err)
	d := &plugin.Deployment{App: req.App, ID: req.ID, Sequence: req.Sequence, Data: plan.Data}
	t.Cleanup(func() { destroy(t, d) })
	if _, err := (Platform{}).Deploy(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	return plan, d
}

func destroy(t *testing.T, d *plugin.Deployment) {
	t.Helper()
	if err := (Platform{}).Destroy(context.WithoutCancel(t.Context()), &plugin.DestroyRequest{Deployment: *d, Output: &bytes.Buffer{}}); err != nil {
		t.Errorf("destroy v%d: %v", d.Sequence, err)
	}
}

// await waits until the statuses of a deployment's instances satisfy a condition.
func await(t *testing.T, d *plugin.Deployment, what string, done func([]plugin.InstanceStatus) bool) {
	t.Helper()
	var last []plugin.InstanceStatus
	var err error
	defer func() {
		if t.Failed() {
			t.Logf("instances are %+v, %v", last, err)
		}
	}()
	wait.For(t, patience, what, func() bool {
		last, err = Platform{}.Status(t.Context(), d)
		return err == nil && done(last)
	})
}

// ready returns a condition: exactly n instances, all of them ready.
func ready(n int) func([]plugin.InstanceStatus) bool {
	return func(all []plugin.InstanceStatus) bool {
		for _, s := range all {
			if s.State != plugin.InstanceReady {
				return false
			}
		}
		return len(all) == n
	}
}
