package plugin_test

import (
	"context"
	"testing"

	"waypoint/errs"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/noop"
	"waypoint/test/must"
)

func TestUnknownPluginErrorListsExistingOnes(t *testing.T) {
	table := &plugin.Table{Builders: map[string]plugin.Builder{"noop": noop.Noop{}, "a": noop.Noop{}}}
	if b, err := table.Builder("noop"); err != nil || b == nil {
		t.Errorf("%v, %v", b, err)
	}
	_, err := table.Builder("docker")
	if !errs.Is(err, errs.Unimplemented) || err.Error() != `there is no builder "docker"; this version has: a, noop` {
		t.Errorf("error is %v", err)
	}
	if _, err = table.Builder("nop"); !errs.Is(err, errs.Invalid) || err.Error() != `unknown builder "nop": did you mean "noop"?` {
		t.Errorf("error is %v", err)
	}
}

func TestNoopWorksWithoutBody(t *testing.T) {
	ctx := context.Background()
	artifact, err := noop.Noop{}.Build(ctx, &plugin.BuildRequest{})
	must.NoError(t, err)
	if pushed, err := (noop.Noop{}).Push(ctx, &plugin.PushRequest{Artifact: artifact}); err != nil || pushed != artifact {
		t.Errorf("pushed %v, %v", pushed, err)
	}
	if plan, err := (noop.Noop{}).Plan(ctx, &plugin.DeployRequest{}); err != nil || plan.Instances != 0 || plan.Entrypoint || plan.HostBound {
		t.Errorf("plan is %v, %v", plan, err)
	}
	if _, err := (noop.Noop{}).Release(ctx, &plugin.ReleaseRequest{}); err != nil {
		t.Error(err)
	}
}
