package runner

import (
	"fmt"

	"waypoint/api/deploymentpb"
	"waypoint/runner/plugin"
)

// maxEnds is how often an instance may end before its deployment has failed.
const maxEnds = 3

// instance is what a deployment waits for.
type instance struct {
	id      string // of its row; empty: the cluster does not know it
	name    string // for messages: "instance PQS5XX"
	state   string // for messages: "starting", "restarting: exited with code 3"
	ready   bool
	failure string // why the deployment has failed: "ended 3 times, ..."; empty: it has not
	output  string // its last lines, if only the platform has them
}

// fromRows converts rows of the cluster. It remembers in served which instances have been
// ready.
func fromRows(rows []*deploymentpb.Instance, served map[string]bool) []instance {
	endedOn := map[string]int{} // by host: platforms replace an instance that has exited
	newest := map[string]*deploymentpb.Instance{}
	for _, row := range rows {
		if row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED && !row.GetAskedToEnd() {
			endedOn[row.GetHost()]++
			if row.GetId() >= newest[row.GetHost()].GetId() {
				newest[row.GetHost()] = row
			}
		}
	}
	var list []instance
	for _, row := range rows {
		i := instance{id: row.GetId(), name: "instance " + shortID(row.GetId())}
		ends := endedOn[row.GetHost()]
		switch row.GetState() {
		case deploymentpb.InstanceState_INSTANCE_STATE_EXITED:
			i.state = fmt.Sprintf("exited with code %d", row.GetExitCode())
			if newest[row.GetHost()] != row {
				ends = 0 // only one of those that have replaced each other is the failure
			}
		case deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED:
			i.state = phaseText(row)
			i.ready = row.GetPhase() == deploymentpb.Phase_PHASE_READY
			served[i.id] = served[i.id] || i.ready
			if row.GetPhase() == deploymentpb.Phase_PHASE_UNREADY && !served[i.id] {
				i.failure = "is not ready: " + row.GetPhaseReason()
			}
			if ends = int(row.GetChildStarts()); row.GetChildPid() != 0 {
				ends--
			}
		default:
			i.state = "has lost contact to the cluster"
		}
		if ends >= maxEnds {
			i.failure = fmt.Sprintf("ended %d times, the last time with exit code %d", ends, lastExitCode(row))
		}
		list = append(list, i)
	}
	return list
}

func lastExitCode(row *deploymentpb.Instance) int32 {
	if row.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_EXITED {
		return row.GetExitCode()
	}
	return row.GetLastExitCode()
}

// phaseText returns "ready", or why the instance is not.
func phaseText(row *deploymentpb.Instance) string {
	if row.GetPhase() == deploymentpb.Phase_PHASE_UNSPECIFIED {
		return row.GetPhaseReason()
	}
	if row.GetPhaseReason() == "" {
		return row.GetPhase().Text()
	}
	return row.GetPhase().Text() + ": " + row.GetPhaseReason()
}

func fromPlatform(s plugin.InstanceStatus) instance {
	i := instance{name: "instance " + s.Name, state: "starting", ready: s.State == plugin.InstanceReady, output: s.Output}
	switch s.State {
	case plugin.InstanceReady:
		i.state = "ready"
	case plugin.InstanceFailed:
		i.state, i.failure = s.Reason, s.Reason
		return i
	}
	if s.Reason != "" {
		i.state += ": " + s.Reason
	}
	return i
}

// shortID returns the end of an instance's ID, as the prefixes of log lines do.
func shortID(id string) string { return id[max(0, len(id)-6):] }
