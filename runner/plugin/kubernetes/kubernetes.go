// Package kubernetes is the platform and the releaser "kubernetes": it runs instances as the
// pods of a Deployment, and directs traffic to them with a Service.
//
// Each deployment has a Deployment and a Secret of its own. Their names follow from its ID, so
// Destroy finds them wherever Deploy was interrupted. The Service belongs to the app and selects
// the pods of one deployment; a release changes the selector.
package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"waypoint/errs"
	"waypoint/runner/plugin"
)

// Platform is the platform "kubernetes": it runs instances as the pods of a Deployment.
type Platform struct{}

var (
	_ plugin.Platform       = Platform{}
	_ plugin.Configurable   = Platform{}
	_ plugin.StatusReporter = Platform{}
	_ plugin.Scaler         = Platform{}
)

// NewBody implements plugin.Configurable.
func (Platform) NewBody() any { return &Body{} }

// data is what the cluster stores of a deployment's plan.
type data struct {
	Target     target `json:"target"`
	Port       int    `json:"port"` // the port that the app listens on
	Autoscaled bool   `json:"autoscaled,omitempty"`
}

func decodeData(d *plugin.Deployment) (*data, error) {
	var stored data
	if err := json.Unmarshal(d.Data, &stored); err != nil || stored.Target.Namespace == "" {
		return nil, errs.New(errs.Invalid, `v%d does not run in Kubernetes: use "kubernetes" in the deploy block too`,
			d.Sequence)
	}
	return &stored, nil
}

// Plan implements plugin.Platform. It checks that the cluster can be reached and has the namespace.
func (Platform) Plan(ctx context.Context, req *plugin.DeployRequest) (*plugin.Plan, error) {
	l, err := newLaunch(req)
	if err != nil {
		return nil, err
	}
	c, err := connect(l.target(), req.Output)
	if err != nil {
		return nil, err
	}
	if err := c.identify(ctx); err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(data{Target: c.target, Port: l.port, Autoscaled: l.body.Autoscale != nil})
	if err != nil {
		return nil, errs.New(errs.Internal, "encode the deployment's data: %w", err)
	}
	plan := &plugin.Plan{Instances: *l.body.Replicas, Entrypoint: l.entrypoint, Data: encoded}
	for _, container := range l.containers {
		if container.ProbePath != "" {
			plan.SleepObstacle = "Kubernetes would restart it because of probe_path"
		}
	}
	return plan, nil
}

// Deploy implements plugin.Platform. The Secret is created first, because the pods need it. Afterward it gets the
// Deployment as its owner, so that Kubernetes deletes it together with the Deployment.
func (Platform) Deploy(ctx context.Context, req *plugin.DeployRequest) (*plugin.Deployed, error) {
	l, err := newLaunch(req)
	if err != nil {
		return nil, err
	}
	if l.entrypoint && req.Entrypoint.Loopback() {
		return nil, errs.New(errs.Invalid,
			`use "kubernetes": the servers have only loopback addresses, which pods cannot reach: `+
				`start them with another one (waypoint server run -addr=ADDRESS:9701)`)
	}
	c, err := connect(l.target(), req.Output)
	if err != nil {
		return nil, err
	}
	secret := l.secret()
	if _, err := c.apply(ctx, secrets, secret); err != nil {
		return nil, err
	}
	applied, err := c.apply(ctx, deployments, l.deployment())
	if err != nil {
		return nil, err
	}
	owner := []object{
		{"apiVersion": "apps/v1", "kind": "Deployment", "name": applied.GetName(), "uid": applied.GetUID()},
	}
	owned := []appliedObject{{secrets, secret}}
	if l.body.Autoscale != nil {
		owned = append(owned, appliedObject{autoscalers, l.autoscaler()})
	}
	for _, o := range owned {
		o.object["metadata"].(object)["ownerReferences"] = owner
		if _, err := c.apply(ctx, o.resource, o.object); err != nil {
			return nil, err
		}
	}
	fmt.Fprintf(req.Output, "deployment %s in %s\n", l.name, c.target)
	if req.Entrypoint.Binary != nil && !l.entrypoint {
		fmt.Fprintln(req.Output,
			"the image has no entrypoint, so the app runs without logs, configuration and the URL service: "+
				"push the image with a registry block")
	}
	return &plugin.Deployed{}, nil
}

// Destroy implements plugin.Platform. It does not wait for the pods: if their machine is down,
// Kubernetes removes them when the machine is back.
func (Platform) Destroy(ctx context.Context, req *plugin.DestroyRequest) error {
	stored, err := decodeData(&req.Deployment)
	if err != nil {
		return err
	}
	c, err := stored.Target.reopen(ctx, req.Output)
	if errs.Is(err, errs.NotFound) {
		return nil // The namespace was deleted, with everything in it.
	}
	if err != nil {
		return err
	}
	name := objectName(&req.Deployment)
	if stored.Autoscaled {
		if err := c.delete(ctx, autoscalers, name); err != nil {
			return err
		}
	}
	if err := c.delete(ctx, deployments, name); err != nil {
		return err
	}
	return c.delete(ctx, secrets, name)
}

// Scale implements plugin.Scaler.
func (Platform) Scale(ctx context.Context, req *plugin.ScaleRequest) error {
	if n := req.Instances; n < 0 || n > maxReplicas {
		return errs.New(errs.Invalid, `use "kubernetes": replicas must be from 0 to %d, not %d`, maxReplicas, n)
	}
	stored, err := decodeData(&req.Deployment)
	if err != nil {
		return err
	}
	if stored.Autoscaled {
		return errs.New(errs.Invalid, "v%d has an autoscaler: change the autoscale block and run \"waypoint up\"",
			req.Sequence)
	}
	c, err := stored.Target.reopen(ctx, req.Output)
	if err != nil {
		return err
	}
	name := objectName(&req.Deployment)
	patch := fmt.Appendf(nil, `{"spec":{"replicas":%d}}`, req.Instances)
	options := metav1.PatchOptions{FieldManager: fieldManager}
	_, err = c.in(deployments).Patch(ctx, name, types.MergePatchType, patch, options)
	return explain(ctx, "scale deployment "+name, err)
}
