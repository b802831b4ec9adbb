package probe

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/execpb"
	"waypoint/client/exec"
	"waypoint/internal/task"
)

// With maxPaths, these limits end a round of requests before the leader takes a rehearsal's fork for abandoned.
const (
	requestTimeout   = 15 * time.Second // for a path with all its redirects
	bodyTimeout      = 2 * time.Second
	parallelRequests = 4
	maxRedirects     = 5
)

// Answer is where the request for a path has ended.
type Answer struct {
	Status      int // 0 if there was no answer
	FirstStatus int // before any redirect
	// End is the URL to which redirects have led, without its query. It is empty without a redirect, and begins with secretEnd for a URL
	// that may have a token.
	End        string
	IsDiverted bool // one of the redirects was temporary

	shape shape
}

// reply is the result of one request.
type reply struct {
	status   int // 0 if there was no answer
	location string
	shape    shape
}

const secretEnd = "a page with a token in its path"

// At returns the sample for a version that gets no traffic yet: the requests for its app go to one of its instances.
func (s *Sample) At(app, instanceID string) *Sample {
	at := *s
	at.instances = map[string]string{app: instanceID}
	return &at
}

// Request requests some of the sample's paths from the apps of a workspace, which may be a fork.
func (s *Sample) Request(ctx context.Context, api execpb.ExecClient, workspace *apppb.Ref, paths []Path) ([]Answer, error) {
	_, answers := s.Glance(ctx, api, workspace, paths)
	if ctx.Err() != nil {
		return nil, fmt.Errorf("request the paths: %w", context.Cause(ctx))
	}
	return answers, nil
}

// Glance is like Request, but returns the paths whose requests have ended before ctx, with their answers.
func (s *Sample) Glance(ctx context.Context, api execpb.ExecClient, workspace *apppb.Ref, paths []Path) (ended []Path, answers []Answer) {
	send := func(ctx context.Context, to route, address *url.URL) reply {
		app := &apppb.Ref{Project: workspace.GetProject(), App: to.app, Workspace: workspace.GetWorkspace()}
		return get(ctx, api, &execpb.ForwardOpen{App: app, InstanceId: s.instances[to.app], Port: to.port}, address)
	}
	inTime := make([]*Answer, len(paths))
	slots := make(chan struct{}, parallelRequests)
	var requests task.WaitGroup
	for i, p := range paths {
		slots <- struct{}{}
		requests.Go(func() {
			defer func() { <-slots }()
			if answer := s.follow(ctx, send, p); answer.Status != 0 || ctx.Err() == nil {
				inTime[i] = &answer
			}
		})
	}
	requests.Wait()

	for i, answer := range inTime {
		if answer != nil {
			ended, answers = append(ended, paths[i]), append(answers, *answer)
		}
	}
	return ended, answers
}

// Repeat requests those of the paths that are worse, records the answers as those of the new version, and judges all paths.
func (s *Sample) Repeat(ctx context.Context, api execpb.ExecClient, workspace *apppb.Ref, paths []Path) error {
	worse := slices.DeleteFunc(slices.Clone(paths), func(p Path) bool { return !p.Worse })
	answers, err := s.Request(ctx, api, workspace, worse)
	if err != nil {
		return err
	}
	for i := range paths {
		if paths[i].Worse {
			paths[i].SetAfter(answers[0])
			answers = answers[1:]
		}
	}
	Judge(paths)
	return nil
}

// sender makes one request.
type sender func(ctx context.Context, to route, address *url.URL) reply

// follow requests a path, and follows its redirects while they stay on its host.
func (s *Sample) follow(ctx context.Context, send sender, p Path) (answer Answer) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	address, err := url.Parse(p.URL)
	if err != nil {
		return answer
	}
	to := route{app: p.App, port: p.Port}
	for redirects := 0; ; redirects++ {
		got := send(ctx, to, address)
		answer.Status, answer.shape = got.status, got.shape
		answer.FirstStatus = cmp.Or(answer.FirstStatus, answer.Status)
		next, err := address.Parse(got.location)
		isRedirect := class(answer.Status) == class(http.StatusFound) && got.location != "" && err == nil
		if !isRedirect || !strings.EqualFold(next.Hostname(), address.Hostname()) || redirects == maxRedirects {
			return answer
		}
		// Behind a proxy, many apps name the wrong scheme or port. The host's own are those that a visitor ends up with.
		address = &url.URL{Scheme: address.Scheme, Host: address.Host, Path: next.Path, RawPath: next.RawPath, RawQuery: next.RawQuery}
		end := address.Scheme + "://" + address.Host + cmp.Or(address.EscapedPath(), "/")
		to = findRoute(s.routes, end)
		if to.app == "" { // Another project has this path of the host.
			return answer
		}
		isPermanent := answer.Status == http.StatusMovedPermanently || answer.Status == http.StatusPermanentRedirect
		answer.IsDiverted = answer.IsDiverted || !isPermanent
		switch {
		case isRepeatable(cmp.Or(address.Path, "/")):
			answer.End = end
		case answer.IsDiverted: // The token may be another one at each request.
			answer.End = secretEnd
		default:
			answer.End = fmt.Sprintf("%s (%04x)", secretEnd, uint16(crc32.ChecksumIEEE([]byte(end))))
		}
	}
}

// get sends an instance the request that a server would send for a URL, without any cookie or identity. The URL's host is only a
// header, so nothing reaches another workspace.
func get(ctx context.Context, api execpb.ExecClient, open *execpb.ForwardOpen, address *url.URL) reply {
	var forwarding task.WaitGroup
	defer forwarding.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return reply{}
	}
	req.Header.Set("Accept", "text/html,*/*;q=0.8")
	req.Header.Set("User-Agent", "waypoint-rehearsal")
	req.Header.Set("X-Forwarded-For", "192.0.2.1") // RFC 5737 keeps this address for examples.
	req.Header.Set("X-Forwarded-Host", req.Host)
	req.Header.Set("X-Forwarded-Proto", req.URL.Scheme)
	req.URL.Scheme = "http"

	near, far := net.Pipe()
	forwarding.Go(func() { _ = exec.Forward(ctx, api, open, far) }) // The request fails with it.
	transport := &http.Transport{
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return near, nil },
		DisableKeepAlives: true,
	}
	answer, err := transport.RoundTrip(req)
	if err != nil {
		return reply{}
	}
	defer answer.Body.Close()

	// A body may never end, as that of a camera.
	defer time.AfterFunc(bodyTimeout, cancel).Stop()
	return reply{status: answer.StatusCode, location: answer.Header.Get("Location"), shape: readShape(answer)}
}
