package runner

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/runner/plugin"
)

func TestPlatformSaysWhyInstancesDoNotConnect(t *testing.T) {
	r := &readiness{
		deployment: &deploymentpb.Deployment{Entrypoint: true, Instances: 1}, limit: time.Millisecond, shown: map[string]string{},
		printf: t.Logf,
		rows:   func(context.Context) ([]*deploymentpb.Instance, error) { return nil, nil },
		status: func(context.Context) ([]plugin.InstanceStatus, error) {
			return []plugin.InstanceStatus{{Name: "web-1", Reason: "no node can run it"}}, nil
		},
	}
	if _, err := r.await(t.Context()); !errs.Is(err, errs.Deadline) || !strings.HasSuffix(err.Error(), "; web-1: no node can run it") {
		t.Errorf("error is %v", err)
	}
}
