package health

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
)

func TestRequestsNameTheApp(t *testing.T) {
	f := rpctest.New(t)
	web := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	f.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Apps: []string{"web"}}})
	f.Do(&commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{
		Deployment: &deploymentpb.Deployment{Id: "d1", App: web, Entrypoint: true}, Token: &authpb.Token{Id: ids.New()},
	}})
	f.Do(&commandpb.Command_HostnameAdd{HostnameAdd: &commandpb.HostnameAdd{Hostname: &hostnamepb.Hostname{Name: "shop.test", App: web}}})
	for name, tt := range map[string]struct {
		accepts, attribute string
		otherwise          int
		asked, reason      string // in two checks
	}{
		"its domain":        {"shop.test", "", 400, "[shop.test shop.test]", "<nil>"},
		"its assigned name": {"web.localhost", "", 403, "[shop.test web.localhost web.localhost]", "<nil>"},
		"only localhost":    {"localhost", "", 404, "[shop.test web.localhost localhost localhost]", "<nil>"},
		"the attribute":     {"other:80", "other:80", 400, "[other:80 other:80]", "<nil>"},
		"broken":            {"localhost", "", 500, "[shop.test shop.test]", "GET /up: status 500"},
		"no such path":      {"", "other", 404, "[other other]", "GET /up: status 404"},
		"another name": {"other", "", 400, "[shop.test web.localhost localhost shop.test web.localhost localhost]",
			`GET /up: status 400 with the host shop.test, web.localhost, localhost; if the app expects another one, set "host" in the health block`},
	} {
		var mu sync.Mutex
		var asked []string
		app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if asked = append(asked, r.Host); r.Host != tt.accepts {
				w.WriteHeader(tt.otherwise)
			}
		}))
		c := Checker{Store: f.Store, Connect: func(ctx context.Context, _ *deploymentpb.Instance, _ uint32) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", app.Listener.Addr().String())
		}}
		service := &deploymentpb.Service{Health: &deploymentpb.HealthCheck{Http: "/up", Host: tt.attribute, Timeout: durationpb.New(time.Minute)}}
		for range 2 {
			if err := c.Check(t.Context(), &deploymentpb.Instance{DeploymentId: "d1"}, service); fmt.Sprint(err) != tt.reason {
				t.Errorf("%s: %v, want %s", name, err, tt.reason)
			}
		}
		app.Close()
		if fmt.Sprint(asked) != tt.asked {
			t.Errorf("%s: the hosts were %v, want %s", name, asked, tt.asked)
		}
	}
}
