package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"waypoint/errs"
	"waypoint/internal/pace"
	"waypoint/runner/plugin"
)

const pollInterval = 500 * time.Millisecond

// awaitPods waits until a Service can switch to the pods of a deployment. A Service leads only to pods that are ready
// for Kubernetes, which probes them later than Waypoint does and also considers their sidecars. Once one pod is ready,
// pods that are stuck or take longer than limit do not hold up the release.
func (c *cluster) awaitPods(ctx context.Context, d *plugin.Deployment, limit time.Duration, output io.Writer) error {
	name := objectName(d)
	var canServe, announced bool
	var obstacle string
	err := poll(ctx, "the pods of "+name, limit, func() (bool, error) {
		deployment, existing, err := c.readDeployment(ctx, d, "")
		if err != nil {
			return false, err
		}
		if deployment == nil {
			return false, errs.New(errs.NotFound,
				`deployment %s was deleted from %s: run "waypoint up"`, name, c.target)
		}
		ready, stuck := 0, 0
		obstacle = ""
		for _, p := range existing {
			s := p.status()
			switch {
			case s.State == plugin.InstanceReady:
				ready++
			case s.Reason != "":
				stuck++
				obstacle = s.Name + ": " + s.Reason
			}
		}
		canServe = ready > 0 || deployment.Spec.Replicas == 0
		done := canServe && ready+stuck >= deployment.Spec.Replicas
		if !done && !announced {
			fmt.Fprintf(output, "wait until the pods of v%d are ready for Kubernetes\n", d.Sequence)
			announced = true
		}
		return done, nil
	})
	if err != nil || canServe {
		return err
	}
	hint := fmt.Sprintf(`check probe_path, and see "kubectl describe pods -n %s %s"`, c.Namespace, name)
	return errs.New(errs.Deadline,
		"no pod of v%d is ready for Kubernetes after %s, so the Service stays as it is; %s",
		d.Sequence, limit, cmp.Or(obstacle, hint))
}

// poll calls done until it returns true or an error, or until limit has passed, which is no error.
func poll(ctx context.Context, what string, limit time.Duration, done func() (bool, error)) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for range pace.Attempts(limited, pollInterval) {
		if ok, err := done(); ok || err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return errs.New(errs.Canceled, "wait for %s: %w", what, context.Cause(ctx))
	}
	return nil
}
