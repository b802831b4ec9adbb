package engine

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"

	"waypoint/test/must"
)

// A real swarm does this only when it loses a race, so this one is a fake.
func TestASwarmThatOverlooksAStopIsAskedAgain(t *testing.T) {
	var updates atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var answer any = struct{}{}
		switch path.Base(r.URL.Path) {
		case "update":
			updates.Add(1)
		case "nodes":
			answer = []swarm.Node{}
		case "tasks":
			task := swarm.Task{DesiredState: swarm.TaskStateRunning, Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}
			if updates.Load() > 1 {
				task.DesiredState, task.Status.State = swarm.TaskStateRemove, swarm.TaskStateShutdown
			}
			answer = []swarm.Task{task}
		}
		_ = json.NewEncoder(w).Encode(answer) // the client reports what is missing
	}))
	defer server.Close()
	api, err := client.New(client.WithHost("tcp://"+server.Listener.Addr().String()), client.WithAPIVersion("1.44"))
	must.NoError(t, err)
	defer api.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 5*askAgainAfter)
	defer cancel()
	must.NoError(t, (&Service{&Engine{Managers: Managers{api}}, swarm.Service{ID: "web"}}).Stop(ctx))
	if n := updates.Load(); n != 2 {
		t.Errorf("the service was changed %d times", n)
	}
}
