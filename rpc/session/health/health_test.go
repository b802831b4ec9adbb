package health

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/rpc/session/exec"
	"waypoint/rpc/session/instance"
	"waypoint/rpc/session/tunnel"
)

func TestCheck(t *testing.T) {
	blocked := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			w.WriteHeader(http.StatusFound)
		case "/broken":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/slow":
			<-blocked
		}
	}))
	defer server.Close()
	defer close(blocked)
	var connectErr, runErr error
	var result exec.Result
	c := Checker{
		Store: state.New(),
		Connect: func(ctx context.Context, _ *deploymentpb.Instance, port uint32) (net.Conn, error) {
			if connectErr != nil {
				return nil, connectErr
			}
			var d net.Dialer
			return d.DialContext(ctx, "tcp", server.Listener.Addr().String())
		},
		Run: func(context.Context, string, []string, time.Duration) (*exec.Result, error) { return &result, runErr },
	}
	get := func(path string) *deploymentpb.HealthCheck {
		return &deploymentpb.HealthCheck{Http: path, Timeout: durationpb.New(10 * time.Second)}
	}
	slow := get("/slow")
	slow.Timeout = durationpb.New(10 * time.Millisecond)
	command := &deploymentpb.HealthCheck{Command: []string{"pg_isready"}}
	lost := errors.New("the home node is lost")
	for _, tc := range []struct {
		name    string
		check   *deploymentpb.HealthCheck
		connect error
		result  exec.Result
		run     error
		reason  string // "": passed
		unknown bool   // the check could not be made
	}{
		{name: "port"},
		{name: "refused port", connect: &tunnel.RefusedError{Reason: "connect to port 3000: connection refused"}, reason: "connect to port 3000: connection refused"},
		{name: "lost instance", connect: lost, unknown: true},
		{name: "tcp", check: &deploymentpb.HealthCheck{Tcp: true}},
		{name: "status 200", check: get("/")},
		{name: "status 302", check: get("/moved")},
		{name: "status 503", check: get("/broken"), reason: "GET /broken: status 503"},
		{name: "no response", check: slow, reason: "GET /slow: no response within 10ms"},
		{name: "command", check: command},
		{name: "failed command", check: command, result: exec.Result{ExitCode: 2}, reason: "pg_isready: exit code 2"},
		{name: "unknown command", check: command, result: exec.Result{Refused: "command not found"}, reason: "pg_isready: command not found"},
		{name: "slow command", check: command, result: exec.Result{Late: true, ExitCode: 137}, reason: "pg_isready: did not end within 2s"},
		{name: "lost session", check: command, run: lost, unknown: true},
	} {
		connectErr, result, runErr = tc.connect, tc.result, tc.run
		err := c.Check(t.Context(), &deploymentpb.Instance{}, &deploymentpb.Service{Health: tc.check})
		var failed *instance.NotReadyError
		switch {
		case tc.unknown:
			if !errors.Is(err, lost) {
				t.Errorf("%s: %v", tc.name, err)
			}
		case tc.reason == "":
			if err != nil {
				t.Errorf("%s: %v", tc.name, err)
			}
		case !errors.As(err, &failed) || failed.Reason != tc.reason:
			t.Errorf("%s: %v, want %q", tc.name, err, tc.reason)
		}
	}
}
