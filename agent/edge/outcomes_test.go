package edge

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/agent/edge/overload"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/rpc/session/usage"
	"waypoint/test/must"
)

// sampledSite is an edge whose time passes when the test says so. Its app answers with the status that is the path. It
// never answers "/hang", and never ends its answers to "/stream" and "/socket".
type sampledSite struct {
	*cluster
	sampler *Sampler
	arrived chan struct{}
}

func newSampledSite(t *testing.T) *sampledSite {
	s := &sampledSite{cluster: newCluster(t, nil), arrived: make(chan struct{}, 1)}
	s.sampler = &Sampler{Edge: s.edge, History: &usage.Traffic{}}
	s.deploy("d1", &deploymentpb.Service{})
	s.release("d1")
	s.start("i1", "d1", func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(r.URL.Path[1:]); err == nil {
			w.WriteHeader(status)
			return
		}
		switch r.URL.Path {
		case "/stream":
			w.(http.Flusher).Flush()
		case "/socket":
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", "websocket")
			w.WriteHeader(http.StatusSwitchingProtocols)
			w.(http.Flusher).Flush()
		}
		s.arrived <- struct{}{}
		<-t.Context().Done()
	})
	return s
}

func (s *sampledSite) pass(d time.Duration) {
	for range d / trafficInterval {
		s.sampler.sample()
	}
}

// open sends a request that does not end, and returns when the app has it.
func (s *sampledSite) open(request, header, body string) net.Conn {
	conn, err := net.Dial("tcp", s.addr)
	must.NoError(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: web.localhost\r\n%s\r\n%s", request, header, body)
	select {
	case <-s.arrived:
	case <-time.After(wait.Scaled(limit)):
		s.t.Fatalf("%s has not reached the app", request)
	}
	return conn
}

// counts waits for steps in the form "answered/failed/abandoned/waiting".
func (s *sampledSite) counts(want string) {
	s.t.Helper()
	wait.For(s.t, limit, "the outcomes "+want, func() bool {
		var got []string
		for _, site := range s.edge.Sites() {
			for _, o := range site.GetSteps() {
				got = append(got, fmt.Sprintf("%d/%d/%d/%d", o.GetAnswered(), o.GetFailed(), o.GetAbandoned(), o.GetWaiting()))
			}
		}
		return strings.Join(got, " ") == want
	})
}

func TestOutcomesCountOnlyWhatTheServingDeploymentOwes(t *testing.T) {
	s := newSampledSite(t)
	for _, path := range []string{"200", "404", "500"} {
		s.get("http://web.localhost/" + path)
	}
	s.pass(20 * time.Second)
	s.get("http://web.localhost/503")
	if status, _ := s.get("http://web--v1.localhost/500"); status != 500 {
		t.Fatalf("the deployment's own URL answers with %d", status)
	}
	s.Do(&commandpb.Command_MaintenanceSet{MaintenanceSet: &commandpb.MaintenanceSet{App: web, RetryAfter: durationpb.New(time.Hour)}})
	s.get("http://web.localhost/200")
	s.counts("0/1/0/0 2/1/0/0")
	s.pass(6 * time.Minute)
	s.counts("")
}

func TestStreamsAndUploadsDoNotHang(t *testing.T) {
	s := newSampledSite(t)
	for path, header := range map[string]string{"/stream": "", "/socket": "Connection: Upgrade\r\nUpgrade: websocket\r\n"} {
		_, err := bufio.NewReader(s.open("GET "+path, header, "")).ReadString('\n')
		must.NoError(t, err)
	}
	s.open("GET /hang", "Accept: text/event-stream\r\n", "")
	s.open("PUT /hang", "Content-Length: 9000000\r\n", strings.Repeat("x", 40_000))
	s.pass(trafficInterval)
	s.counts("2/0/0/0")
}

func TestARequestWaitsUntilItsVisitorGivesUp(t *testing.T) {
	s := newSampledSite(t)
	visitor := s.open("GET /hang", "", "")
	time.AfterFunc(overload.MinPatience, func() { visitor.Close() })
	s.open("GET /hang", "", "")
	s.pass(20 * time.Second)
	s.counts("0/0/0/0 0/0/1/1")

	hasty := newPending(s.edge.route("web.localhost"), &http.Request{})
	hasty.resolve(0, time.Now().Add(limit))
	s.pass(trafficInterval)
	s.counts("0/0/0/0 0/0/1/1")
}

// hasProblem fails unless the diagnosis describes the site's requests in these words.
func (s *sampledSite) hasProblem(want string) {
	s.t.Helper()
	report := problems.Find(problems.Input{
		State:   s.Store.Read(),
		Now:     time.Now().Add(time.Hour),
		URL:     s.URL,
		Servers: []*clusterpb.Member{{Node: &clusterpb.Node{Id: "a", Name: "a"}, Gossip: "alive", Suffrage: "voter"}},
		Vitals:  map[string]*nodepb.StatusResponse{"a": {Vitals: &nodepb.Vitals{Sites: s.edge.Sites()}}},
	})
	got := ""
	if p := report.Problem("app/shop/web/default/requests/"); p != nil {
		got = p.Detail
	}
	if got != want {
		s.t.Errorf("the problem is %q, want %q", got, want)
	}
}

func TestASiteThatFailsOrHangsForAMinuteIsAProblem(t *testing.T) {
	s := newSampledSite(t)
	for want, visit := range map[string]func(){
		"a server error": func() { s.get("http://web.localhost/500") },
		"no response":    func() { s.open("GET /hang", "", "") },
	} {
		for range 4 {
			s.hasProblem("")
			s.pass(15 * time.Second)
			visit()
			s.pass(5 * time.Second)
		}
		s.hasProblem("4 of the last 4 requests got " + want)
		s.pass(20 * time.Second)
		s.get("http://web.localhost/200")
		s.pass(20 * time.Second)
		s.hasProblem("")
	}
}
