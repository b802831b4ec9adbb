package released

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// Some metrics exist only with another node, and after a snapshot, an archive or a request that failed.
func TestReleasedMetricsAreKept(t *testing.T) {
	t.Parallel()
	ctx, c := newCluster(t)
	c.NodeArgs = func(int) []string {
		return []string{"-snapshot-after=1", "-snapshot-every=1s", "-archive-dir=archives"}
	}
	must.NoError(t, c.Start(ctx, 3))
	conn, err := c.Dial(0)
	must.NoError(t, err)
	defer conn.Close()
	app := &apppb.Ref{Project: "shop", App: "web", Workspace: "default"}
	if _, err := harness.RecordService(ctx, conn.Conn(), app, &deploymentpb.Service{Private: true}); err != nil {
		t.Fatal(err)
	}
	var today []string
	err = harness.Until(ctx, time.Minute, func() error {
		for _, n := range c.Nodes {
			_, _ = n.Get(ctx, "web--v1.localhost") // refused, as the app is private
			today = append(today, scrape(t, ctx, n, c.Token)...)
		}
		for _, late := range []string{"url_failures", "url_latency", "raft_peer_lag", "raft_snapshot_timestamp", "archive_timestamp"} {
			if !slices.ContainsFunc(today, func(metric string) bool { return strings.Contains(metric, late) }) {
				return fmt.Errorf("no node has the metric %s", late)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	Hold(t, root, "metrics.txt", today)
}

var labelValue = regexp.MustCompile(`="[^"]*"`)

// scrape returns the node's metrics without the values of their labels.
func scrape(t *testing.T, ctx context.Context, n *harness.Node, token string) []string {
	t.Helper()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+n.HTTP+"/metrics", nil)
	must.NoError(t, err)
	request.Header.Set("Authorization", "Bearer "+token)
	// The connection does not leave this machine.
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	response, err := client.Do(request)
	must.NoError(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v\n%s", response.Status, err, text)
	}
	var found []string
	for line := range strings.Lines(string(text)) {
		if name, _, _ := strings.Cut(line, " "); strings.HasPrefix(name, "waypoint_") {
			found = append(found, labelValue.ReplaceAllString(name, ""))
		}
	}
	return found
}
