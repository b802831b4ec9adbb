package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/container"

	"waypoint/runner/plugin"
	"waypoint/runner/plugin/docker/engine"
)

// rival is a container or service that runs and belongs to another deployment of the app.
type rival struct {
	labels      map[string]string
	stop, start func(context.Context) error
}

// replaceRivals stops the app's other deployments that exclude one with these labels, and calls start. It
// reports whether there were any. If start fails, they run again.
func replaceRivals(ctx context.Context, e *engine.Engine, labels map[string]string, output io.Writer, start func() error) (replaced bool, err error) {
	others, err := excludedRivals(ctx, e, labels, output)
	if err != nil {
		return false, err
	}
	err = engine.Each(others, func(r rival) error { return r.stop(ctx) })
	if err == nil {
		err = start()
	}
	if err != nil {
		again := context.WithoutCancel(ctx)
		return false, errors.Join(err, engine.Each(others, func(r rival) error { return r.start(again) }))
	}
	return len(others) > 0, nil
}

// excludedRivals returns what runs of the app's other deployments and uses something that only one can
// use. Labels are those of the deployment that is to start.
func excludedRivals(ctx context.Context, e *engine.Engine, labels map[string]string, output io.Writer) ([]rival, error) {
	if wanted(labels) == "" {
		return nil, nil
	}
	all, err := findRivals(ctx, e, map[string]string{
		engine.LabelProject: labels[engine.LabelProject], engine.LabelApp: labels[engine.LabelApp], engine.LabelWorkspace: labels[engine.LabelWorkspace],
	})
	if err != nil {
		return nil, err
	}
	told := map[string]bool{}
	return slices.DeleteFunc(all, func(r rival) bool {
		shared := conflict(r.labels, labels)
		if r.labels[engine.LabelDeployment] == labels[engine.LabelDeployment] || shared == "" {
			return true
		}
		if version := r.labels[engine.LabelVersion]; !told[version] {
			told[version] = true
			fmt.Fprintf(output, "stop v%s before v%s starts: both use %s\n", version, labels[engine.LabelVersion], shared)
		}
		return false
	}), nil
}

// findRivals returns what runs of an app. It may have been deployed before the engine joined a swarm.
func findRivals(ctx context.Context, e *engine.Engine, app map[string]string) ([]rival, error) {
	containers, err := e.Containers(ctx, app)
	if err != nil {
		return nil, err
	}
	services, err := e.Services(ctx, app)
	if err != nil {
		return nil, err
	}
	var all []rival
	for _, c := range containers {
		if engine.IsRunning(c) {
			one := containerSet{e, []container.Summary{c}}
			all = append(all, rival{exclusiveLabels(c.Labels, engine.MountsOf(c)), one.Stop, func(ctx context.Context) error { return e.StartContainers(ctx, one.list) }})
		}
	}
	for _, s := range services {
		if n := s.Replicas(); n > 0 {
			all = append(all, rival{exclusiveLabels(s.Spec.Labels, s.Mounts()), s.Stop, func(ctx context.Context) error { return s.Resize(ctx, n) }})
		}
	}
	return all, nil
}

// wanted returns what only one deployment can use, and the one with these labels may: also the ports that its app may
// have opened instead of PORT.
func wanted(labels map[string]string) string {
	if labels[labelOtherPorts] == "" {
		return labels[labelExclusive]
	}
	return labels[labelExclusive] + ",port " + strings.ReplaceAll(labels[labelOtherPorts], ",", ",port ")
}

// conflict returns what keeps a deployment with the labels next from starting while another one runs, or "".
func conflict(running, next map[string]string) string {
	if item := both(running[labelExclusive], wanted(next)); item != "" {
		return item
	}
	if port := both(wanted(running), next[labelExclusive]); checkPort(port) != nil {
		return port
	}
	return ""
}

// both returns the first item that two comma-separated lists have in common, or "".
func both(a, b string) string {
	other := strings.Split(b, ",")
	for item := range strings.SplitSeq(a, ",") {
		if item != "" && slices.Contains(other, item) {
			return item
		}
	}
	return ""
}

// checkPort returns an error if another process has a port that the containers are to use.
func checkPort(exclusive string) error {
	for item := range strings.SplitSeq(exclusive, ",") {
		if port, ok := strings.CutPrefix(item, "port "); ok {
			return plugin.CheckPort(port)
		}
	}
	return nil
}
