package notify

import (
	"slices"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/internal/ids"
	"waypoint/internal/task"
)

// connectRunner attaches a runner on a host, and returns functions that cut and restore its connection.
func (w *world) connectRunner(host string) (cut, connect func()) {
	token, _ := w.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, host)
	runner := &runnerpb.Runner{Id: ids.New(), Host: host, TokenId: token.GetId(), NodeId: "n"}
	connect = func() {
		runner.Generation++
		w.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: runner}})
	}
	cut = func() {
		detach := &commandpb.RunnerDetach{Id: runner.GetId(), NodeId: "n", Generation: runner.GetGeneration()}
		w.Do(&commandpb.Command_RunnerDetach{RunnerDetach: detach})
	}
	connect()
	return cut, connect
}

// hearsOneCause fails unless one message arrives in an hour, with a cause and then symptoms of these sorted types.
func (w *world) hearsOneCause(title string, types ...string) *notifypb.Event {
	w.t.Helper()
	messages := w.after(time.Hour)
	if len(messages) != 1 {
		w.t.Fatalf("got %d messages: %v", len(messages), messages)
	}
	events := messages[0].GetEvents()
	var got []string
	for _, e := range events[1:] {
		if e.GetCause() == events[0].GetKey() {
			got = append(got, e.GetType())
		}
	}
	slices.Sort(got)
	if events[0].GetTitle() != title || !slices.Equal(got, types) || len(events) != len(types)+1 {
		w.t.Fatalf("got %v", events)
	}
	return events[0]
}

func TestAMachineThatIsOffIsOneMessageAndItsReturnAnother(t *testing.T) {
	simulate(t, func(w *world) {
		w.Machine("n2", "192.0.2.2")
		cutRunner, reconnectRunner := w.connectRunner("n2")
		w.machine = "n2"
		w.serve("web")
		w.addTarget("good")
		w.hears(soon)

		// The servers notice the symptoms, and their ends, at different times.
		w.with(func() { w.lost = "n2" })
		w.hears(20 * time.Second)
		cutRunner()
		w.Lead(&commandpb.Command_NodeLost{NodeLost: &commandpb.NodeLost{NodeId: w.NodeID, BootId: w.BootID}})
		e := w.hearsOneCause("Machine n2 has been off for 1 minute", "app", "quorum", "runner", "server")
		w.says(e, "app shop/web (down)", "2 of 3 up", "waypoint machine replace n2")

		w.elect()
		w.hears(soon)
		w.with(func() { w.lost = "" })
		w.hears(20 * time.Second)
		reconnectRunner()
		w.hears(40 * time.Second)
		w.instance("web", ready)
		go func() { // Its machine service is back too.
			for task.Sleep(w.t.Context(), time.Minute) == nil {
				w.Report("n2", &machinepb.Facts{BootId: "boot1"})
			}
		}()
		w.hearsOneCause("Machine n2 is back", "app", "quorum", "runner", "server")
	})
}
