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

// searchedLines is how many of an instance's last lines are searched for the cause of its exit. A long stack trace may
// follow that cause.
const searchedLines = 200

// addressInUse matches what programs print about EADDRINUSE.
var addressInUse = regexp.MustCompile(`(?i)EADDRINUSE|already in use|address in use|port \d+ is in use`)

// describeServing returns what a platform may learn from the serving deployment. A new deployment does not depend on
// this information, so errors are ignored.
func (s *deployStage) describeServing(ctx context.Context) plugin.Serving {
	d := s.serving(ctx)
	if d == nil || d.GetPlugin() != pluginName(s.app.Deploy) {
		return plugin.Serving{}
	}
	found := plugin.Serving{ID: d.GetId(), Sequence: d.GetSequence(), Shared: d.GetStorage().GetShared()}
	if d.GetHost() != s.Host {
		found.OtherHost = d.GetHost()
	}
	if d.GetService().GetWorker() || len(d.GetService().GetHealth().GetCommand()) > 0 {
		return found // Its instances are ready without listening on a port.
	}
	rows, _ := s.deployment(d).instances(ctx, false)
	for _, row := range rows {
		if row.GetPhase() == deploymentpb.Phase_PHASE_READY {
			found.Port = int(row.GetPort())
		}
	}
	return found
}

// contestedPort returns the port because of which instances have failed, if another program on this machine has that
// port. Otherwise it returns 0. The ports are those that the app may open instead of PORT. Only by starting an app can
// the runner tell whether it ignores PORT.
func (s *deployStage) contestedPort(ctx context.Context, ports []int, failed []instance) int {
	if len(ports) == 0 || len(failed) == 0 {
		return 0
	}
	output := lastOutput(ctx, s.operation, failed[0], searchedLines)
	isFree := func(port int) bool { return plugin.CheckPort(strconv.Itoa(port)) == nil }
	taken := slices.DeleteFunc(slices.Clone(ports), isFree)
	return portInUse(output, taken)
}

// portInUse returns the port that an app's output says is in use, or 0 if the output has no such complaint. If the
// complaint names none of the given ports, portInUse returns the first of them.
func portInUse(output string, ports []int) int {
	if len(ports) == 0 {
		return 0
	}
	guess := 0
	for line := range strings.Lines(output) {
		if !addressInUse.MatchString(line) {
			continue
		}
		numbers := strings.FieldsFunc(line, func(r rune) bool { return r < '0' || r > '9' })
		for _, port := range ports {
			if slices.Contains(numbers, strconv.Itoa(port)) {
				return port
			}
		}
		guess = ports[0]
	}
	return guess
}

// redeploy replaces the instances of a new deployment by instances with a fixed port, and waits until these are ready.
func (s *deployStage) redeploy(
	ctx context.Context, platform plugin.Platform, req *plugin.DeployRequest, d *deploymentpb.Deployment, port int,
) ([]instance, error) {
	s.Printf("the app ignores PORT, and port %d is in use: starting again with that port; "+
		"to skip the first attempt, write url { port = %d }\n", port, port)
	req.Port = port
	deployed, err := s.callDeploy(ctx, platform, req)
	if err != nil {
		return nil, err
	}
	s.replaced = s.replaced || deployed.Replaced
	// The instances of the first attempt have ended by now, so all instances that are not attached are ignored. If that
	// includes a new instance, the platform replaces it, and its successor counts.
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
