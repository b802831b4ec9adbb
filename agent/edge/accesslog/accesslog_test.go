package accesslog

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

const patience = 10 * time.Second

// read returns the paths of the requests for a deployment, and how many are lost.
func read(t *testing.T, l *Log, req *nodepb.LogsRequest) (paths string, lost uint64) {
	t.Helper()
	var all []string
	err := l.Logs(t.Context(), req, func(r *nodepb.LogsResponse) error {
		lost += r.GetBatch().GetGap().GetLines()
		for _, line := range r.GetBatch().GetLines() {
			all = append(all, line.GetRequest().GetPath())
		}
		return nil
	})
	must.NoError(t, err)
	return strings.Join(all, " "), lost
}

func TestRequestsAreReadInOrderFromAnyPlace(t *testing.T) {
	var l Log
	for _, path := range []string{"/1", "/2", "/3"} {
		l.Deployment("d1").Add(&logspb.Request{Path: path})
		l.Deployment("d2").Add(&logspb.Request{Path: "/other"})
	}
	for want, req := range map[string]*nodepb.LogsRequest{
		"/1 /2 /3": {DeploymentId: "d1"},
		"/2 /3":    {DeploymentId: "d1", Tail: 2},
		"/3":       {DeploymentId: "d1", HasAfter: true, After: 2},
		"":         {DeploymentId: "d3"},
	} {
		if got, lost := read(t, &l, req); got != want || lost != 0 {
			t.Errorf("%v: got %q and %d lost, want %q", req, got, lost, want)
		}
	}
}

func TestMemoryIsSharedAndLostRequestsAreCounted(t *testing.T) {
	var l Log
	path := strings.Repeat("x", 1000)
	const added = 3 * maxBytes / 1000
	for range added {
		l.Deployment("busy").Add(&logspb.Request{Path: path})
	}
	held := func() int {
		sum := 0
		for _, d := range l.deployments {
			sum += d.ring.Size()
		}
		return sum
	}
	paths, lost := read(t, &l, &nodepb.LogsRequest{DeploymentId: "busy", HasAfter: true})
	if kept := len(strings.Fields(paths)); held() > maxBytes || lost == 0 || kept+int(lost) != added {
		t.Errorf("%d requests with %d bytes are kept and %d lost of %d", kept, held(), lost, added)
	}
	for i := range 2 * totalBytes / maxBytes {
		l.Deployment(string(rune('a' + i)))
	}
	if got, part := l.deployments["busy"].ring.Size(), totalBytes/len(l.deployments); got > part {
		t.Errorf("one of %d deployments keeps %d bytes, more than %d", len(l.deployments), got, part)
	}
}

func TestFollowersEndWithTheDeploymentAndTheLog(t *testing.T) {
	for name, end := range map[string]func(*Log){
		"deployment": func(l *Log) { l.Keep(func(id string) bool { return id != "d1" }) },
		"log":        (*Log).Close,
	} {
		var l Log
		got, ended := make(chan string, 9), make(chan error, 1)
		go func() {
			ended <- l.Logs(t.Context(), &nodepb.LogsRequest{DeploymentId: "d1", Follow: true}, func(r *nodepb.LogsResponse) error {
				for _, line := range r.GetBatch().GetLines() {
					got <- line.GetRequest().GetPath()
				}
				return nil
			})
		}()
		for _, path := range []string{"/1", "/2"} {
			l.Deployment("d1").Add(&logspb.Request{Path: path})
			if seen := <-got; seen != path {
				t.Errorf("got %s, want %s", seen, path)
			}
		}
		end(&l)
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestFollowersEndWithTheirContext(t *testing.T) {
	var l Log
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- l.Logs(ctx, &nodepb.LogsRequest{DeploymentId: "d1", Follow: true}, func(*nodepb.LogsResponse) error { return nil })
	}()
	wait.For(t, patience, "the reader", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.deployments) == 1
	})
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
