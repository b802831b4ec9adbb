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

	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/internal/resume"
)

const (
	// maxPaths is how many paths are requested. The apps share that number.
	maxPaths = 50
	// recentRequests is how many requests of an app are read from each server.
	recentRequests = 5000
)

var (
	longWord  = regexp.MustCompile(`[A-Za-z0-9]{8,}`)
	plainWord = regexp.MustCompile(`^[A-Za-z][a-z]{0,19}$`)
)

// Path is a request, and the statuses of its answers. A status is 0 if there was no answer.
type Path struct {
	App string `json:"app"`
	// URL is the one in production, without a query.
	URL string `json:"url"`
	// Port is the extra port of the app that the URL leads to, or 0.
	Port uint32 `json:"port,omitempty"`
	// Production is from the servers' logs. Before and After are from Request.
	Production int  `json:"production"`
	Before     int  `json:"before"`
	After      int  `json:"after"`
	Worse      bool `json:"worse"`
}

// FindPaths returns what anonymous visitors of a workspace have lately asked for most, and each app's own URL.
func FindPaths(ctx context.Context, cc grpc.ClientConnInterface, workspace *apppb.Ref) ([]Path, error) {
	status, err := deploymentpb.NewDeploymentServiceClient(cc).Status(ctx, &deploymentpb.StatusRequest{App: workspace})
	if err != nil {
		return nil, fmt.Errorf("look up the URLs: %w", err)
	}
	apps := slices.DeleteFunc(status.GetApps(), func(app *deploymentpb.AppStatus) bool {
		return len(app.GetUrls()) == 0 || app.GetReleased().GetInstances() == 0
	})
	paths := []Path{}
	for _, app := range apps[:min(len(apps), maxPaths)] {
		requests, err := readRequests(ctx, logspb.NewLogsClient(cc), app)
		if err != nil {
			return nil, fmt.Errorf("read the requests of %s: %w", app.GetApp().GetApp(), err)
		}
		paths = append(paths, choose(app, requests, max(maxPaths/len(apps), 1))...)
	}
	return paths, nil
}

func readRequests(ctx context.Context, api logspb.LogsClient, app *deploymentpb.AppStatus) ([]*logspb.Request, error) {
	stream, err := api.Stream(ctx, &logspb.StreamRequest{
		App:          app.GetApp(),
		DeploymentId: app.GetReleased().GetId(),
		Tail:         recentRequests,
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
		isAnonymous := r.GetMethod() == http.MethodGet && !r.GetHasCredentials()
		isServed := r.GetInstanceId() != "" && r.GetStatus() >= http.StatusOK && r.GetStatus() < http.StatusBadRequest
		target, err := url.ParseRequestURI(r.GetPath())
		if err != nil || !isAnonymous || !isServed || !isRepeatable(target.Path) {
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
	for _, address := range ranked[:min(len(ranked), limit)] {
		paths = append(paths, Path{
			App: app.GetApp().GetApp(), URL: address, Port: portAt(app, address), Production: statuses[address],
		})
	}
	return paths
}

// portAt returns the extra port to which an address leads, or 0. The longest URL that it lies below decides.
func portAt(app *deploymentpb.AppStatus, address string) uint32 {
	longest := ""
	for _, base := range app.GetUrls() {
		if len(base) > len(longest) && strings.HasPrefix(address+"/", strings.TrimSuffix(base, "/")+"/") {
			longest = base
		}
	}
	return app.GetUrlPorts()[longest]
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
	if isAsset || !strings.HasPrefix(decoded, "/") || strings.ContainsAny(decoded, "@;=") {
		return false
	}
	isToken := func(word string) bool { return !plainWord.MatchString(word) }
	return !slices.ContainsFunc(longWord.FindAllString(decoded, -1), isToken)
}
