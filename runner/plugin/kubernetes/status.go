package kubernetes

import (
	"context"
	"fmt"
	"io"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"waypoint/runner/plugin"
)

// maxEnds is how often a container may end before it has failed.
const maxEnds = 3

// deploymentObject is what Status needs of a Deployment.
type deploymentObject struct {
	Spec   struct{ Replicas int }
	Status struct {
		AvailableReplicas int
		Conditions        []condition
	}
}

// podObject is what Status needs of a pod.
type podObject struct {
	Metadata struct{ Name, DeletionTimestamp string }
	Status   struct {
		Phase             string
		Conditions        []condition
		ContainerStatuses []containerStatus
	}
}

type condition struct{ Type, Status, Reason, Message string }

type containerStatus struct {
	Name             string
	RestartCount     int
	State, LastState struct {
		Waiting    *struct{ Reason, Message string }
		Terminated *termination
	}
	history history // known only after readHistory
}

type termination struct {
	ExitCode        int
	Reason, Message string
}

// Status implements plugin.StatusReporter. It is called several times a second, so that it reads
// the API server's cache: the resource version 0 is any that the server has.
func (Platform) Status(ctx context.Context, d *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	known, err := decodeData(d)
	if err != nil {
		return nil, err
	}
	c, err := known.Target.reconnect(io.Discard)
	if err != nil {
		return nil, err
	}
	deployment, existing, err := c.look(ctx, d, "0")
	if deployment == nil {
		return nil, err
	}
	c.readHistory(ctx, existing)
	return statusOf(objectName(d), deployment, existing), nil
}

// look returns the Deployment, or nil if there is none, and those of its pods that no other one replaces.
// Version is the resource version to read; empty: the newest.
func (c *cluster) look(ctx context.Context, d *plugin.Deployment, version string) (*deploymentObject, []podObject, error) {
	name := objectName(d)
	found, err := c.in(deployments).Get(ctx, name, metav1.GetOptions{ResourceVersion: version})
	if apierrors.IsNotFound(err) {
		return nil, nil, nil
	}
	if err != nil {
		return nil, nil, explain(ctx, "get deployment "+name, err)
	}
	var deployment deploymentObject
	if err := decodeInto(found, &deployment); err != nil {
		return nil, nil, err
	}
	all, err := list[podObject](ctx, c, pods, metav1.ListOptions{LabelSelector: labelDeployment + "=" + d.ID, ResourceVersion: version})
	if err != nil {
		return nil, nil, err
	}
	return &deployment, slices.DeleteFunc(all, func(p podObject) bool {
		return p.Metadata.DeletionTimestamp != "" || p.Status.Phase == "Failed" || p.Status.Phase == "Succeeded"
	}), nil
}

// statusOf returns the status of the pods. If Kubernetes cannot create them, the Deployment says why.
func statusOf(name string, d *deploymentObject, existing []podObject) []plugin.InstanceStatus {
	var all []plugin.InstanceStatus
	available := d.Status.AvailableReplicas
	for _, p := range existing {
		s := p.status()
		if s.State == plugin.InstanceReady {
			if available--; available < 0 {
				s.State = plugin.InstanceStarting
			}
		}
		all = append(all, s)
	}
	if i := slices.IndexFunc(d.Status.Conditions, func(c condition) bool { return c.Type == "ReplicaFailure" && c.Status == "True" }); i >= 0 {
		all = append(all, plugin.InstanceStatus{Name: name, Reason: "Kubernetes cannot create a pod: " + d.Status.Conditions[i].Message})
	}
	return all
}

func (p *podObject) status() plugin.InstanceStatus {
	s := plugin.InstanceStatus{Name: p.Metadata.Name}
	for _, c := range p.Status.ContainerStatuses {
		one := plugin.InstanceStatus{Name: s.Name}
		if c.explain(&one); one.Reason != "" && len(p.Status.ContainerStatuses) > 1 {
			one.Reason = "container " + c.Name + ": " + one.Reason
		}
		if s.Reason == "" || one.State == plugin.InstanceFailed && s.State != plugin.InstanceFailed {
			s = one
		}
	}
	if s.Reason != "" {
		return s
	}
	for _, c := range p.Status.Conditions {
		switch {
		case c.Type == "Ready" && c.Status == "True":
			s.State = plugin.InstanceReady
		case c.Type == "PodScheduled" && c.Status == "False":
			s.Reason = "no node can run it: " + c.Message // until there is one
		}
	}
	return s
}

// explain says why a container does not run, unless it does or only needs time.
func (c *containerStatus) explain(s *plugin.InstanceStatus) {
	if c.cannotPull() {
		c.explainPull(s)
		return
	}
	end := c.State.Terminated
	if waiting := c.State.Waiting; waiting != nil {
		switch waiting.Reason {
		case "InvalidImageName", "ErrImageNeverPull":
			s.State, s.Reason = plugin.InstanceFailed, "the image cannot be pulled: "+waiting.Message
			return
		case "ContainerCreating", "PodInitializing":
			s.Reason = c.history.warning
			return
		}
		if end = c.LastState.Terminated; end == nil {
			s.Reason = waiting.Reason + ": " + waiting.Message
			return
		}
	}
	if end == nil {
		return
	}
	s.Reason, s.Output = fmt.Sprintf("exited with code %d", end.ExitCode), end.Message
	if end.Reason == "OOMKilled" {
		s.Reason += ", because it was out of memory"
	}
	if ends := c.RestartCount + 1; ends >= maxEnds {
		s.State, s.Reason = plugin.InstanceFailed, fmt.Sprintf("ended %d times, the last time it %s", ends, s.Reason)
	}
}
