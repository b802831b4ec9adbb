package probe

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/client/exec"
	"waypoint/internal/task"
)

// With maxPaths, these limits end a round of requests before the leader takes a rehearsal's fork for abandoned.
const (
	requestTimeout   = 15 * time.Second
	parallelRequests = 4
)

// Request requests the paths from the apps of a workspace, and returns the status for each, or 0 without an answer.
func Request(ctx context.Context, api execpb.ExecClient, workspace *apppb.Ref, paths []Path) ([]int, error) {
	statuses := make([]int, len(paths))
	slots := make(chan struct{}, parallelRequests)
	var requests task.WaitGroup
	for i, p := range paths {
		slots <- struct{}{}
		requests.Go(func() {
			defer func() { <-slots }()
			app := &apppb.Ref{Project: workspace.GetProject(), App: p.App, Workspace: workspace.GetWorkspace()}
			statuses[i] = statusOf(ctx, api, app, p)
		})
	}
	requests.Wait()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("request the paths: %w", context.Cause(ctx))
	}
	return statuses, nil
}

// statusOf sends an instance the request that a server would send for a URL. The URL's host is only a header, and
// redirects are not followed, so nothing reaches another workspace.
func statusOf(ctx context.Context, api execpb.ExecClient, app *apppb.Ref, p Path) int {
	var forwarding task.WaitGroup
	defer forwarding.Wait()
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.URL, nil)
	if err != nil {
		return 0
	}
	req.Header.Set("Accept", "text/html,*/*;q=0.8")
	req.Header.Set("User-Agent", "waypoint-rehearsal")
	req.Header.Set("X-Forwarded-For", "192.0.2.1") // RFC 5737 keeps this address for examples.
	req.Header.Set("X-Forwarded-Host", req.Host)
	req.Header.Set("X-Forwarded-Proto", req.URL.Scheme)
	req.URL.Scheme = "http"

	near, far := net.Pipe()
	open := &execpb.ForwardOpen{App: app, Port: p.Port}
	forwarding.Go(func() { _ = exec.Forward(ctx, api, open, far) }) // The request fails with it.
	transport := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return near, nil },
		DisableKeepAlives: true,
	}
	answer, err := transport.RoundTrip(req)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	return answer.StatusCode
}
