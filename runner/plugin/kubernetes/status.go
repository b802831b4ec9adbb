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

// maxExits is the number of exits at which a container counts as failed.
const maxExits = 3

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
	history history // This field is set by readHistory, not by the API.
}

type termination struct {
	ExitCode        int
	Reason, Message string
}

// Status implements plugin.StatusReporter. It is called several times a second, so it reads from the API server's
// cache, which is what the resource version "0" asks for.
func (Platform) Status(ctx context.Context, d *plugin.Deployment) ([]plugin.InstanceStatus, error) {
	stored, err := decodeData(d)
	if err != nil {
		return nil, err
	}
	c, err := stored.Target.reconnectFor(ctx, io.Discard)
	if err != nil {
		return nil, err
	}
	deployment, existing, err := c.readDeployment(ctx, d, "0")
	if deployment == nil {
		return nil, err
	}
	c.readHistory(ctx, existing)
	return statusOf(objectName(d), deployment, existing), nil
}

// readDeployment returns the Deployment, or nil if there is none, and its pods. It leaves out pods that have ended or
// are being deleted, because Kubernetes replaces those. Version is the resource version to read, or "" for the newest.
func (c *cluster) readDeployment(
	ctx context.Context, d *plugin.Deployment, version string,
) (*deploymentObject, []podObject, error) {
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
	options := metav1.ListOptions{LabelSelector: labelDeployment + "=" + d.ID, ResourceVersion: version}
	all, err := list[podObject](ctx, c, pods, options)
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
			// A ready pod counts only once the Deployment calls it available, which takes minReadySeconds.
			available--
			if available < 0 {
				s.State = plugin.InstanceStarting
			}
		}
		all = append(all, s)
	}
	isFailure := func(c condition) bool { return c.Type == "ReplicaFailure" && c.Status == "True" }
	if i := slices.IndexFunc(d.Status.Conditions, isFailure); i >= 0 {
		reason := "Kubernetes cannot create a pod: " + d.Status.Conditions[i].Message
		all = append(all, plugin.InstanceStatus{Name: name, Reason: reason})
	}
	return all
}

func (p *podObject) status() plugin.InstanceStatus {
	s := plugin.InstanceStatus{Name: p.Metadata.Name}
	for _, c := range p.Status.ContainerStatuses {
		container := plugin.InstanceStatus{Name: s.Name}
		c.explain(&container)
		if container.Reason != "" && len(p.Status.ContainerStatuses) > 1 {
			container.Reason = "container " + c.Name + ": " + container.Reason
		}
		// The first container with a problem stands for the pod, unless a later one is the first that has failed.
		isFirstFailure := container.State == plugin.InstanceFailed && s.State != plugin.InstanceFailed
		if s.Reason == "" || isFirstFailure {
			s = container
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
			s.Reason = "no node can run it: " + c.Message // The pod has not failed: a node may still come.
		}
	}
	return s
}

// explain sets in s why the container does not run. It leaves s alone if the container runs or only needs time.
func (c *containerStatus) explain(s *plugin.InstanceStatus) {
	if c.cannotPull() {
		c.explainPull(s)
		return
	}
	end := c.State.Terminated
	if waiting := c.State.Waiting; waiting != nil {
		switch waiting.Reason {
		case "InvalidImageName", "ErrImageNeverPull":
			s.State = plugin.InstanceFailed
			s.Reason = "the image cannot be pulled: " + waiting.Message
			return
		case "ContainerCreating", "PodInitializing":
			s.Reason = c.history.warning
			return
		}
		end = c.LastState.Terminated
		if end == nil {
			s.Reason = waiting.Reason + ": " + waiting.Message
			return
		}
	}
	if end == nil {
		return
	}
	s.Reason = fmt.Sprintf("exited with code %d", end.ExitCode)
	s.Output = end.Message
	if end.Reason == "OOMKilled" {
		s.Reason += ", because it was out of memory"
	}
	if exits := c.RestartCount + 1; exits >= maxExits {
		s.State = plugin.InstanceFailed
		s.Reason = fmt.Sprintf("ended %d times, the last time it %s", exits, s.Reason)
	}
}
