package runner

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/runner/plugin"
)

// searchedLines is how many of an instance's last lines may name the cause of its end, before a stack trace.
const searchedLines = 200

// inUse matches what programs print about EADDRINUSE.
var inUse = regexp.MustCompile(`(?i)EADDRINUSE|already in use|address in use|port \d+ is in use`)

// describeServing returns what a platform may learn from the released deployment. A new one does not depend on that.
func (s *deployStage) describeServing(ctx context.Context) plugin.Serving {
	d := s.serving(ctx)
	if d == nil || d.GetPlugin() != pluginName(s.app.Deploy) {
		return plugin.Serving{}
	}
	found := plugin.Serving{ID: d.GetId(), Sequence: d.GetSequence()}
	if d.GetService().GetWorker() || len(d.GetService().GetHealth().GetCommand()) > 0 {
		return found // its instances are ready without a port
	}
	rows, _ := s.deployment(d).instances(ctx, false)
	for _, row := range rows {
		if row.GetPhase() == deploymentpb.Phase_PHASE_READY {
			found.Port = int(row.GetPort())
		}
	}
	return found
}

// contestedPort returns the one of the ports for which instances have failed because something else on this machine has it,
// or 0. Only an attempt can tell whether an app ignores PORT.
func (s *deployStage) contestedPort(ctx context.Context, ports []int, failed []instance) int {
	if len(ports) == 0 || len(failed) == 0 {
		return 0
	}
	output := failed[0].output
	if failed[0].id != "" {
		output = lastOutput(ctx, s.operation, failed[0].id, searchedLines)
	}
	taken := slices.DeleteFunc(slices.Clone(ports), func(port int) bool { return plugin.CheckPort(strconv.Itoa(port)) == nil })
	return portInUse(output, taken)
}

// portInUse returns the one of the ports of which an app's output says that it is in use, or 0. If it names none, it is the first.
func portInUse(output string, ports []int) int {
	found := 0
	for line := range strings.Lines(output) {
		if len(ports) == 0 || !inUse.MatchString(line) {
			continue
		}
		numbers := strings.FieldsFunc(line, func(r rune) bool { return r < '0' || r > '9' })
		if i := slices.IndexFunc(ports, func(port int) bool { return slices.Contains(numbers, strconv.Itoa(port)) }); i >= 0 {
			return ports[i]
		}
		found = ports[0]
	}
	return found
}

// redeploy replaces the instances of a new deployment by ones with a fixed port, and waits until these are ready.
func (s *deployStage) redeploy(ctx context.Context, platform plugin.Platform, req *plugin.DeployRequest, d *deploymentpb.Deployment, port int) ([]instance, error) {
	s.printf("the app ignores PORT, and port %d is in use: starting again with that port; to skip the first attempt, write url { port = %d }\n", port, port)
	req.Port = port
	made, err := platform.Deploy(ctx, req)
	if err != nil {
		return nil, err
	}
	s.replaced = s.replaced || made.Replaced
	// The instances of the first attempt have ended by now. A new one that has too is replaced again.
	rows, err := s.deployment(d).instances(ctx, true)
	if err != nil {
		return nil, err
	}
	r := s.deployment(d).readiness(platform)
	for _, row := range rows {
		r.ignored[row.GetId()] = row.GetState() != deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	}
	return r.await(ctx)
}
