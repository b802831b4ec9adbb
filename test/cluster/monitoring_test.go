package cluster

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"waypoint/agent"
	"waypoint/agent/archiver"
	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/entrypointpb"
	"waypoint/cluster/pki"
	"waypoint/internal/logs/history"
	"waypoint/test/harness"
	"waypoint/test/loopback"
	"waypoint/test/sessiontest"
)

// get asks the i-th node by HTTPS.
func (g *group) get(i int, path, token string) (status int, text string, err error) {
	info := g.Nodes[i].Info()
	config, err := pki.Pinned(info.ClusterID, g.CA)
	if err != nil {
		return 0, "", err
	}
	config.NextProtos = nil
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	request, err := http.NewRequestWithContext(g.context(10*time.Second), http.MethodGet, "https://"+info.HTTPAddr+path, nil)
	if err != nil {
		return 0, "", err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	reply, err := transport.RoundTrip(request)
	if err != nil {
		return 0, "", err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	return reply.StatusCode, string(body), err
}

// awaitAnswer waits until the i-th node answers with the status and the text.
func (g *group) awaitAnswer(i int, path string, status int, text string) {
	g.t.Helper()
	g.check(harness.Until(g.t.Context(), time.Minute, func() error {
		got, body, err := g.get(i, path, "")
		if err != nil || got != status || !strings.Contains(body, text) {
			return fmt.Errorf("%s of n%d: %d %q %v, want %d and %q", path, i+1, got, body, err, status, text)
		}
		return nil
	}))
}

func TestReadinessFollowsTheNode(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	for i := range g.Nodes {
		g.awaitAnswer(i, "/readyz?verbose", http.StatusOK, "[+]caught-up ok")
	}
	listed, err := clusterpb.NewClusterClient(g.dial(0, g.Token).Conn()).Members(t.Context(), &clusterpb.MembersRequest{})
	g.check(err)
	// An open call keeps the node from leaving at once.
	_, err = healthpb.NewHealthClient(g.dial(2, g.Token).Conn()).Watch(t.Context(), &healthpb.HealthCheckRequest{})
	g.check(err)
	left := make(chan error, 1)
	go func() { left <- g.Nodes[2].Stop() }()
	g.awaitAnswer(2, "/readyz", http.StatusServiceUnavailable, "[-]in-service failed")
	g.check(<-left)

	g.check(g.Nodes[1].Stop())
	g.awaitAnswer(0, "/readyz", http.StatusServiceUnavailable, "[-]leader failed")
	g.awaitAnswer(0, "/healthz", http.StatusOK, "ok")
	if status, text, err := g.get(0, "/metrics", g.Token); err != nil || status != http.StatusOK || !strings.Contains(text, "\nwaypoint_raft_has_leader 0\n") {
		t.Errorf("metrics without a quorum: %d %v\n%s", status, err, text)
	}

	// A node that starts alone works, but has not caught up.
	g.check(g.Nodes[0].Stop())
	restart := func(i int) { // where it was, so that the two find each other
		for _, m := range listed.GetMembers() {
			if node := m.GetNode(); node.GetName() == g.Nodes[i].Name {
				g.check(g.Restart(t.Context(), i, node.GetAddr(), node.GetGossipAddr()))
				return
			}
		}
		t.Fatalf("%s is not listed", g.Nodes[i].Name)
	}
	restart(0)
	g.awaitAnswer(0, "/healthz", http.StatusOK, "ok")
	g.awaitAnswer(0, "/readyz", http.StatusServiceUnavailable, "[-]caught-up failed")
	restart(1)
	g.awaitAnswer(0, "/readyz", http.StatusOK, "ok")
}

func TestMetricsAreForUsers(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	runner, _ := g.newToken(authpb.TokenKind_TOKEN_KIND_RUNNER)
	revoked, id := g.newToken(authpb.TokenKind_TOKEN_KIND_USER)
	_, err := authpb.NewAuthClient(g.dial(0, g.Token).Conn()).RevokeToken(t.Context(), &authpb.RevokeTokenRequest{Id: id})
	g.check(err)
	for _, c := range []struct {
		name, token string
		status      int
	}{
		{"a user's", g.Token, http.StatusOK},
		{"none", "", http.StatusUnauthorized},
		{"garbage", "wp1_garbage", http.StatusUnauthorized},
		{"a revoked one", revoked, http.StatusUnauthorized},
		{"a runner's", runner, http.StatusForbidden},
	} {
		status, text, err := g.get(0, "/metrics", c.token)
		if err != nil || status != c.status || strings.Contains(text, "waypoint_raft_term") != (status == http.StatusOK) {
			t.Errorf("with this token: %s: %d %v, want %d\n%s", c.name, status, err, c.status, text)
		}
	}
}

const metricsDocument = "../../docs/reference/metrics.md"

var (
	updateMetrics   = flag.Bool("update", false, "write the table in "+metricsDocument+" instead of checking it")
	metricRows      = regexp.MustCompile("(?m)(^\\| `waypoint_.*\n)+")
	errOtherMetrics = errors.New(metricsDocument + " is out of date: run `make generate`")
)

func TestMetricsAreDocumented(t *testing.T) {
	t.Parallel()
	g := startConfigured(t, 3, agent.Config{SnapshotAfter: 1, SnapshotEvery: time.Second, HTTP: agent.HTTPConfig{OpenMetrics: true},
		Archives: archiver.Settings{Dir: t.TempDir(), Every: time.Hour, Keep: 1},
		History:  history.Limits{Age: "1d"}, Drains: agent.DrainConfig{Syslog: "tcp://" + loopback.AnyPort() + "?project=none"}})
	g.request(0)
	g.check(harness.RecordBackups(t.Context(), g.dial(0, g.Token).Conn(), &apppb.Ref{Project: "blog", App: "web", Workspace: "default"}))
	g.check(harness.RecordSchedule(t.Context(), g.dial(0, g.Token).Conn(), &apppb.Ref{Project: "news", App: "web", Workspace: "default"}))
	recordDatabase(g, g.dial(0, g.Token).Conn(), "blog")
	g.recordCopies("news")
	g.reportUsage(1)
	page, err := os.ReadFile(metricsDocument)
	g.check(err)
	documented := metricRows.FindString(string(page))
	if documented == "" {
		t.Fatalf("%s has no table of metrics", metricsDocument)
	}
	var table string
	// Some metrics have values only after a while, such as those about snapshots.
	err = harness.Until(t.Context(), time.Minute, func() error {
		exposed := map[string]string{}
		for i := range g.Nodes {
			status, text, err := g.get(i, "/metrics", "")
			if err != nil || status != http.StatusOK {
				return fmt.Errorf("n%d: status %d, %v", i+1, status, err)
			}
			addRows(exposed, text)
		}
		table = ""
		for _, name := range slices.Sorted(maps.Keys(exposed)) {
			table += exposed[name] + "\n"
		}
		if table != documented {
			return errOtherMetrics
		}
		return nil
	})
	if *updateMetrics && errors.Is(err, errOtherMetrics) {
		err = os.WriteFile(metricsDocument, []byte(strings.Replace(string(page), documented, table, 1)), 0o644)
	}
	if err != nil {
		t.Errorf("%v\nThe nodes have these metrics:\n%s", err, table)
	}
}

// reportUsage attaches an instance to a node, which reports its CPU and memory once.
func (g *group) reportUsage(i int) {
	g.t.Helper()
	created, err := harness.RecordDeployment(g.context(time.Minute), g.dial(i, g.Token).Conn(), &apppb.Ref{Project: "busy", App: "web", Workspace: "default"})
	g.check(err)
	e := sessiontest.Attach(g.t, g.dial(i, created.GetEntrypointToken()).Conn(), &entrypointpb.Hello{})
	e.Welcome()
	e.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Usage{Usage: &entrypointpb.Usage{MemoryBytes: 1 << 20}}})
}

// labelName finds the names of a sample's labels.
var labelName = regexp.MustCompile(`([a-z_]+)="`)

// addRows adds the row of the table for each metric in a node's answer.
func addRows(rows map[string]string, text string) {
	var name, kind, help string
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSpace(line), " ", 4)
		switch {
		case fields[0] == "#" && fields[1] == "HELP":
			help = fields[3]
		case fields[0] == "#":
			name, kind = fields[2], fields[3]
		case strings.HasPrefix(name, "waypoint_"):
			labels := " "
			for _, found := range labelName.FindAllStringSubmatch(line, -1) {
				if found[1] != "le" { // the buckets of a histogram
					labels += "`" + found[1] + "` "
				}
			}
			rows[name] = fmt.Sprintf("| `%s` | %s |%s| %s |", name, kind, labels, help)
		}
	}
}
