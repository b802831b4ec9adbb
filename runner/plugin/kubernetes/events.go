package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"waypoint/runner/plugin"
)

// maxPulls is how many failed pulls make a container fail. The kubelet never gives up: it tries again
// after 10 s, 20 s, and so on.
const maxPulls = 3

// history is what only the events of a pod say about a container that waits.
type history struct {
	failedPulls int
	pullError   string // the message of the last failed pull
	warning     string // the newest event of the pod, if that is a warning
}

// eventObject is what history needs of an event.
type eventObject struct {
	InvolvedObject        struct{ FieldPath string }
	Type, Reason, Message string
	Count                 int
}

// creating reports whether the container waits for its volumes, its network or the first pull.
func (c containerStatus) creating() bool {
	return c.State.Waiting != nil && c.State.Waiting.Reason == "ContainerCreating"
}

// cannotPull reports whether the container waits because the last pull of its image has failed.
func (c containerStatus) cannotPull() bool {
	reasons := []string{"ErrImagePull", "ImagePullBackOff", "RegistryUnavailable"}
	return c.State.Waiting != nil && slices.Contains(reasons, c.State.Waiting.Reason)
}

// explainPull is the part of explain for a container that cannot pull its image.
func (c *containerStatus) explainPull(s *plugin.InstanceStatus) {
	// Between attempts, the status of older kubelets lacks the registry's answer.
	message := cmp.Or(c.history.pullError, c.State.Waiting.Message)
	s.Reason = "the image cannot be pulled, and Kubernetes tries again: " + message
	if c.history.failedPulls >= maxPulls {
		s.State = plugin.InstanceFailed
		s.Reason = fmt.Sprintf("the image cannot be pulled in %d attempts: %s", c.history.failedPulls, message)
	}
}

// readHistory sets the history of the containers of one pod. To spare the API server, it reads only the events of the
// first pod that cannot pull its image, or else of the first that is being created. If the events cannot be read, the
// pod gets as much time as any pod that starts.
func (c *cluster) readHistory(ctx context.Context, existing []podObject) {
	first := func(waits func(containerStatus) bool) int {
		return slices.IndexFunc(existing, func(p podObject) bool {
			return slices.ContainsFunc(p.Status.ContainerStatuses, waits)
		})
	}
	i := first(containerStatus.cannotPull)
	if i < 0 {
		i = first(containerStatus.creating)
	}
	if i < 0 {
		return
	}
	options := metav1.ListOptions{FieldSelector: "involvedObject.name=" + existing[i].Metadata.Name}
	all, err := list[eventObject](ctx, c, events, options)
	if err != nil {
		return
	}
	containers := existing[i].Status.ContainerStatuses
	for i := range containers {
		containers[i].history = historyOf(containers[i].Name, all)
	}
}

// historyOf returns the history of a container from the events of its pod. The API sorts events by their names, which
// contain the time of their first occurrence.
func historyOf(container string, all []eventObject) history {
	var h history
	for _, e := range all {
		isForContainer := e.InvolvedObject.FieldPath == "spec.containers{"+container+"}"
		if isForContainer && strings.HasPrefix(e.Message, "Failed to pull image") {
			h.failedPulls += max(e.Count, 1)
			h.pullError = e.Message
		}
		h.warning = ""
		if e.Type == "Warning" {
			h.warning = e.Reason + ": " + e.Message
		}
	}
	return h
}
