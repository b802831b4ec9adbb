package command

import (
	"strings"
	"testing"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/command/cli"
)

func TestPortCommands(t *testing.T) {
	const service = "waypoint.port.PortService/"
	w := newTestEnv(t)
	ranges := []*portpb.Range{{Protocol: "tcp", First: 2222, Last: 2222}, {Protocol: "udp", First: 7000, Last: 7010}}
	w.Cluster.Answer(service+"ChangeRanges", &portpb.ChangeRangesResponse{Ranges: ranges})
	w.Cluster.Answer(service+"List", &portpb.ListResponse{Ranges: ranges, Ports: []*deploymentpb.PortStatus{{
		App:       &apppb.Ref{Project: "git", App: "web", Workspace: "default"},
		Spec:      &deploymentpb.PortSpec{Name: "ssh", Protocol: "tcp", Target: 22, Published: 2222},
		State:     deploymentpb.PortState_PORT_STATE_PUBLISHED,
		Addresses: []string{"a.test:2222"},
	}, {
		App:     &apppb.Ref{Project: "git", App: "db", Workspace: "default"},
		Spec:    &deploymentpb.PortSpec{Name: "sql", Protocol: "tcp", Target: 5432, Published: 5432, Allow: []string{"::1"}},
		State:   deploymentpb.PortState_PORT_STATE_CLOSED,
		Problem: "it is not open",
	}}})
	const open = "Open for apps: 2222/tcp, 7000-7010/udp\n"
	w.Prints(`PORT      APP      WORKSPACE  NAME  TARGET  STATE      ALLOW  ADDRESSES
2222/tcp  git/web  default    ssh   22      published  all    a.test:2222
5432/tcp  git/db   default    sql   5432    closed     ::1    -

`+open, "port", "list")

	w.Fails(cli.ExitUsage, "neither a port", "port", "open", "ssh")
	for verb, listed := range map[string]string{"open": "5432/tcp", "close": "2222/tcp"} {
		code, _, stderr := w.Run("port", verb, "1024-65535")
		if code != cli.ExitUsage || !strings.Contains(stderr, listed) || !strings.Contains(stderr, "of running apps?") {
			t.Errorf("port %s has ended with %d, and must ask about %s:\n%s", verb, code, listed, stderr)
		}
	}
	w.Prints(open, "port", "open", "5432", "7000-7010/udp")
	w.Prints(open, "port", "close", "-auto-approve", "2222")
	if got := w.Cluster.Request(service + "ChangeRanges").(*portpb.ChangeRangesRequest); !got.GetClose() {
		t.Errorf("the request is %v", got)
	}
}
