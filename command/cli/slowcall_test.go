package cli_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

const projects = "waypoint.project.ProjectService/"

// slow returns an environment in which listing projects takes until the command
// has written to standard error.
func slow(t *testing.T) *clitest.Fixture {
	w := newTestEnv(t)
	w.SlowCall, w.Err.Wrote = time.Nanosecond, make(chan struct{})
	w.TTY.Streams[w.Err] = true
	w.Environ = append(w.Environ, "NO_COLOR=1")
	w.Cluster.Answers[projects+"ListProjects"] = func(ctx context.Context, _ proto.Message) (proto.Message, error) {
		select {
		case <-w.Err.Wrote:
		case <-ctx.Done():
		}
		return &projectpb.ListProjectsResponse{}, ctx.Err()
	}
	return w
}

func TestSlowCallSaysWhatItIsWaitingFor(t *testing.T) {
	const members = "waypoint.cluster.Cluster/Members"
	list := func(leader bool) proto.Message {
		return &clusterpb.MembersResponse{Members: []*clusterpb.Member{{Gossip: "alive", Leader: leader}, {Gossip: "dead"}, {Gossip: "dead"}}}
	}
	w := slow(t)
	for want, prepare := range map[string]func(){
		"waiting for a leader (1 of 3 servers up) ...\n": func() { w.Cluster.Answer(members, list(false)) },
		"waiting for a response ...\n":                   func() { w.Cluster.Answer(members, list(true)) },
		"no server is responding; retrying ...\n":        func() { w.Cluster.Refuse(members, errs.Unavailable, "connection refused") },
	} {
		prepare()
		if code, _, stderr := w.Run("project", "list"); code != cli.ExitSuccess || stderr != want {
			t.Errorf("exit code %d\n%swant\n%s", code, stderr, want)
		}
	}
}

func TestFastCallPrintsNoNotice(t *testing.T) {
	w := newTestEnv(t)
	w.SlowCall = time.Hour
	w.TTY.Streams[w.Err] = true
	w.Cluster.Answer(projects+"ListProjects", &projectpb.ListProjectsResponse{})
	if code, _, stderr := w.Run("project", "list"); code != cli.ExitSuccess || stderr != "" {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
}
