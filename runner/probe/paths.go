package probe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/internal/amount"
	"waypoint/internal/resume"
)

const (
	// maxPaths is how many paths are requested. The apps share that number.
	maxPaths = 50
	// recentRequests is how many requests of an app are read from each server.
	recentRequests = 5000
	// recentTime is how far back the history of the logs is read. It has the requests from before a server's restart.
	recentTime = 7 * 24 * time.Hour
)

var (
	longWord  = regexp.MustCompile(`[A-Za-z0-9]{8,}`)
	plainWord = regexp.MustCompile(`^[A-Za-z][a-z]{0,19}$`)
	// hashedName matches the names that Vite and Rollup give to files. Their hash is in base64, and so may have dashes.
	hashedName = regexp.MustCompile(`[-.]([\w-]{8})\.[a-z0-9]{2,11}$`)
)

// Path is a request, and the statuses of its answers. A status is 0 if there was no answer.
type Path struct {
	App string `json:"app"`
	// URL is the one in production, without a query.
	URL string `json:"url"`
	// Port is the extra port of the app that the URL leads to, or 0.
	Port uint32 `json:"port,omitempty"`
	// Production is from the servers' logs. Before and After are those at the end of the redirects.
	Production int `json:"production"`
	Before     int `json:"before"`
	After      int `json:"after"`
	// EndBefore and EndAfter are as Answer.End.
	EndBefore string `json:"endBefore,omitempty"`
	EndAfter  string `json:"endAfter,omitempty"`
	// Judge sets Worse, and Placeholder for an answer with a good status that only stands in for the page.
	Worse       bool `json:"worse"`
	Placeholder bool `json:"-"`

	shapeBefore, shapeAfter shape

	firstBefore int  // the status before any redirect
	isDiverted  bool // a temporary redirect has led to EndAfter
}

// Sample is what visitors of a workspace have lately asked for most, and each app's own URL.
type Sample struct {
	Paths []Path
	// Requests counts the recent requests for pages, and Private those of them that had cookies or credentials of an app.
	Requests, Private int

	routes    []route
	instances map[string]string // see At
}

// Gap says in a sentence how much of what visitors do is left out, or returns "".
func (s *Sample) Gap() string {
	switch {
	case len(s.Paths) > 0 && s.Requests == 0:
		return "No recent request is known, so only the start pages are compared."
	case s.Private == 0:
		return ""
	}
	return fmt.Sprintf("%d of %s had cookies or credentials of an app. These are not repeated, "+
		"so pages behind an app's own login are not compared.", s.Private, amount.Count(s.Requests, "recent request"))
}

// TakeSample reads the logs of a workspace's requests.
func TakeSample(ctx context.Context, cc grpc.ClientConnInterface, workspace *apppb.Ref) (*Sample, error) {
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: workspace})
	if err != nil {
		return nil, fmt.Errorf("look up the URLs: %w", err)
	}
	apps := slices.DeleteFunc(status.GetApps(), func(app *deploymentpb.AppStatus) bool {
		return len(app.GetUrls()) == 0 || app.GetReleased().GetInstances() == 0
	})
	s := &Sample{Paths: []Path{}, routes: routesOf(apps...)}
	for _, app := range apps[:min(len(apps), maxPaths)] {
		requests, err := readRequests(ctx, logspb.NewLogsClient(cc), app)
		if err != nil {
			return nil, fmt.Errorf("read the requests of %s: %w", app.GetApp().GetApp(), err)
		}
		s.Paths = append(s.Paths, choose(app, requests, max(maxPaths/len(apps), 1))...)
		s.count(requests)
	}
	return s, nil
}

func (s *Sample) count(requests []*logspb.Request) {
	for _, r := range requests {
		if !isServedPage(r) {
			continue
		}
		s.Requests++
		if r.GetHasCredentials() {
			s.Private++
		}
	}
}

// isServedPage reports whether an app has answered a GET request without an error.
func isServedPage(r *logspb.Request) bool {
	isGood := r.GetStatus() >= http.StatusOK && r.GetStatus() < http.StatusBadRequest
	return r.GetMethod() == http.MethodGet && r.GetInstanceId() != "" && isGood
}

func readRequests(ctx context.Context, api logspb.LogsClient, app *deploymentpb.AppStatus) ([]*logspb.Request, error) {
	stream, err := api.Stream(ctx, &logspb.StreamRequest{
		App:          app.GetApp(),
		DeploymentId: app.GetReleased().GetId(),
		Tail:         recentRequests,
		Since:        timestamppb.New(time.Now().Add(-recentTime)),
		Sources:      []logspb.Source{logspb.Source_SOURCE_EDGE},
	})
	if err != nil {
		return nil, err
	}
	var requests []*logspb.Request
	err = resume.Each(stream.Recv, func(answer *logspb.StreamResponse) error {
		for _, batch := range answer.GetBatches() {
			for _, line := range batch.GetLines() {
				requests = append(requests, line.GetRequest())
			}
		}
		return nil
	})
	return requests, err
}

// choose returns an app's first URL, and then the most frequent of the requests that the app itself has served.
func choose(app *deploymentpb.AppStatus, requests []*logspb.Request, limit int) []Path {
	first := app.GetUrls()[0]
	counts := map[string]int{first: len(requests) + 1}
	statuses := map[string]int{}
	for _, r := range requests {
		target, err := url.ParseRequestURI(r.GetPath())
		if err != nil || !isServedPage(r) || r.GetHasCredentials() || !isRepeatable(target.Path) {
			continue
		}
		address := originOf(app.GetUrls(), r.GetHost()) + target.EscapedPath()
		counts[address]++
		statuses[address] = int(r.GetStatus())
	}
	ranked := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], strings.Compare(a, b))
	})
	var paths []Path
	routes := routesOf(app)
	for _, address := range ranked[:min(len(ranked), limit)] {
		port := findRoute(routes, address).port
		paths = append(paths, Path{App: app.GetApp().GetApp(), URL: address, Port: port, Production: statuses[address]})
	}
	return paths
}

// route leads the addresses below a URL to a port of an app. The port is 0 unless it is an extra one.
type route struct {
	base, app string
	port      uint32
}

func routesOf(apps ...*deploymentpb.AppStatus) (routes []route) {
	for _, app := range apps {
		for _, base := range app.GetUrls() {
			routes = append(routes, route{base, app.GetApp().GetApp(), app.GetUrlPorts()[base]})
		}
	}
	return routes
}

// findRoute returns the route with the longest URL that an address lies below, or the zero value.
func findRoute(routes []route, address string) (found route) {
	for _, r := range routes {
		if len(r.base) > len(found.base) && strings.HasPrefix(address+"/", strings.TrimSuffix(r.base, "/")+"/") {
			found = r
		}
	}
	return found
}

// originOf returns the scheme, host and port of the URL with a host, or else those of the first URL.
func originOf(urls []string, host string) (origin string) {
	for _, text := range urls {
		u, err := url.Parse(text)
		if err == nil && (origin == "" || u.Hostname() == host) {
			origin = u.Scheme + "://" + u.Host
		}
	}
	return origin
}

// isRepeatable reports whether a decoded path may be printed, and should work again in another version. A path with a
// token or a mail address is secret, and may work only once. The names of bundled assets change with each build.
func isRepeatable(decoded string) bool {
	isAsset := slices.Contains([]string{".css", ".js", ".map", ".mjs"}, path.Ext(decoded))
	if isAsset || hasHash(decoded) || !strings.HasPrefix(decoded, "/") || strings.ContainsAny(decoded, "@;=") {
		return false
	}
	isToken := func(word string) bool { return !plainWord.MatchString(word) }
	return !slices.ContainsFunc(longWord.FindAllString(decoded, -1), isToken)
}

// hasHash reports whether the name of a file ends with a hash. Words and dates, as in "logo-2026-dark.svg", are none.
func hasHash(name string) bool {
	match := hashedName.FindStringSubmatch(name)
	return match != nil && !plainWord.MatchString(match[1]) && strings.ToLower(match[1]) != match[1]
}
