package machine_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/machinepb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/must"
)

// drilledCluster drains and resumes at once. Its app answers at 127.0.0.3, as if behind a load balancer.
type drilledCluster struct {
	*checkedCluster
	url      string
	resolver string
	// onDrain runs after a machine was drained. Its error is the answer.
	onDrain func(name string) error

	mu       sync.Mutex
	events   []string
	failNext chan struct{} // if set, the next request fails and closes it
}

func newDrilledCluster(t *testing.T) *drilledCluster {
	c := &drilledCluster{onDrain: func(string) error { return nil }}
	listener, err := net.Listen("tcp", "127.0.0.3:0")
	must.NoError(t, err)
	app := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(c.serve)}}
	app.Start()
	t.Cleanup(app.Close)
	c.url = fmt.Sprintf("http://web.apps.example.com:%d/", listener.Addr().(*net.TCPAddr).Port)
	c.resolver = resolverFlag(t, "web.apps A 127.0.0.3")
	c.checkedCluster = newCheckedCluster(t, hostnameOfWeb("web", c.url), hostnameOfWeb("worker", ""))
	c.Cluster.Answers[listMethod] = func(context.Context, proto.Message) (proto.Message, error) {
		c.mu.Lock()
		defer c.mu.Unlock()
		return proto.Clone(&machinepb.ListResponse{Machines: c.machines}), nil
	}
	const service = "waypoint.machine.MachineService/"
	c.Cluster.Answers[service+"Drain"] = func(_ context.Context, req proto.Message) (proto.Message, error) {
		name := req.(*machinepb.DrainRequest).GetName()
		row := c.setDrain("drain", name, &machinepb.Drain{Id: name, Phase: machinepb.Drain_PHASE_DRAINED})
		return &machinepb.DrainResponse{Machine: row}, c.onDrain(name)
	}
	c.Cluster.Answers[service+"Resume"] = func(_ context.Context, req proto.Message) (proto.Message, error) {
		return &machinepb.ResumeResponse{Machine: c.setDrain("resume", req.(*machinepb.ResumeRequest).GetName(), nil)}, nil
	}
	return c
}

func (c *drilledCluster) serve(w http.ResponseWriter, _ *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failNext != nil {
		w.WriteHeader(http.StatusBadGateway)
		close(c.failNext)
		c.failNext = nil
	}
}

// failOnce makes the next request fail, and returns a channel that is closed when it has.
func (c *drilledCluster) failOnce() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failNext = make(chan struct{})
	return c.failNext
}

func (c *drilledCluster) setDrain(event, name string, drain *machinepb.Drain) *machinepb.Machine {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, event+" "+name)
	row := c.machines[name[0]-'a'].GetMachine()
	row.Drain = drain
	return proto.CloneOf(row)
}

// drill runs the command, and checks its exit code and what it has asked of the cluster.
func (c *drilledCluster) drill(code int, events string, flags ...string) (stdout, stderr string) {
	c.T.Helper()
	stdout, stderr = c.Exits(code, append([]string{"machine", "check", "-drill", "-hold=1ms", c.resolver}, flags...)...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Join(c.events, ", "); got != events {
		c.T.Errorf("the cluster has seen %q, want %q\n%s", got, events, stderr)
	}
	return stdout, stderr
}

func TestDrillReturnsEachMachineBeforeItDrainsTheNext(t *testing.T) {
	c := newDrilledCluster(t)
	stdout, stderr := c.drill(0, "drain a, resume a, drain b, resume b", "-auto-approve")
	want := regexp.MustCompile(strings.ReplaceAll(`^MACHINE +URL +REQUESTS +FAILED +LONGEST PAUSE
a +WEB +\d+ +0 +\S+s
b +WEB +\d+ +0 +\S+s

0 of \d+ requests failed, and the longest pause was \S+s\.
$`, "WEB", regexp.QuoteMeta(c.url)))
	if !want.MatchString(stdout) || !strings.HasPrefix(stderr, "a: draining\na: drained\na: resuming\na: back\nb: ") {
		t.Errorf("it printed\n%s%s", stdout, stderr)
	}
}

func TestDrillCountsAFailureForTheMachineThatCausedIt(t *testing.T) {
	c := newDrilledCluster(t)
	c.onDrain = func(name string) error {
		if name == "b" {
			<-c.failOnce()
		}
		return nil
	}
	stdout, _ := c.drill(cli.ExitFailure, "drain a, resume a, drain b, resume b", "-auto-approve", "-json")
	var report struct {
		Passed   bool
		Machines []struct {
			URLs []struct {
				Failed     int
				FirstError string
			}
		}
	}
	must.NoError(t, json.Unmarshal([]byte(stdout), &report))
	if got := fmt.Sprint(report); got != "{false [{[{0 }]} {[{1 status 502}]}]}" {
		t.Errorf("the report is %s", got)
	}
}

func TestDrillSkipsAMachineWhoseDrainIsRefused(t *testing.T) {
	c := newDrilledCluster(t)
	c.onDrain = func(name string) error {
		if name == "b" {
			return nil
		}
		c.setDrain("refuse", name, nil)
		return errs.New(errs.Conflict, "its volume cannot move")
	}
	stdout, _ := c.drill(cli.ExitFailure, "drain a, refuse a, drain b, resume b", "-auto-approve")
	if !strings.Contains(stdout, "Skipped a: drain machine a: its volume cannot move\n\nThe drill skipped 1 machine.") {
		t.Errorf("it printed\n%s", stdout)
	}
}

func TestAnInterruptedDrillResumesItsMachine(t *testing.T) {
	for _, signal := range []string{"interrupt", "hangup"} {
		c := newDrilledCluster(t)
		signals := map[string]chan os.Signal{"interrupt": c.Interrupts, "hangup": c.Hangups}[signal]
		c.onDrain = func(string) error {
			signals <- os.Interrupt
			return nil
		}
		_, stderr := c.drill(cli.ExitFailure, "drain a, resume a", "-auto-approve", "-hold=1h")
		if !strings.HasSuffix(stderr, "a: back\nError: interrupted\n") {
			t.Errorf("%s: it printed\n%s", signal, stderr)
		}
	}
}

func TestDrillRefusesBeforeItDrains(t *testing.T) {
	for _, tt := range []struct {
		says    string
		code    int
		prepare func(*drilledCluster)
	}{
		{"pass -auto-approve", cli.ExitUsage, func(*drilledCluster) {}},
		{"no URL of an app works", exitNotChecked, func(c *drilledCluster) { c.failOnce() }},
		{"machine b has a drain", exitNotChecked, func(c *drilledCluster) { c.machines[1].Machine.Drain = &machinepb.Drain{} }},
		{"set up by hand", exitNotChecked, func(c *drilledCluster) { c.machines = nil }},
	} {
		c := newDrilledCluster(t)
		tt.prepare(c)
		if _, stderr := c.drill(tt.code, ""); !strings.Contains(stderr, tt.says) {
			t.Errorf("it does not say %q:\n%s", tt.says, stderr)
		}
	}
}
