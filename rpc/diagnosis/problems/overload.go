package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"waypoint/api/apppb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
)

// AppOverloaded is the kind for an app that gets more requests than it can serve, so that some are refused.
const AppOverloaded Kind = "app-overloaded"

const (
	// An overload names at most namedSources paths and user agents, each with at least minSourcePercent of the requests.
	namedSources     = 3
	minSourcePercent = 5
)

// checkOverload reports whether a server has lately refused requests for an app.
func (s *scan) checkOverload(ref *apppb.Ref, byServer []*nodepb.SiteRequests) bool {
	var refused uint64
	paths, agents := map[string]uint32{}, map[string]uint32{}
	for _, site := range byServer {
		refused += site.GetOverload().GetRefused()
		for path, n := range site.GetOverload().GetPaths() {
			paths[path] += n
		}
		for agent, n := range site.GetOverload().GetUserAgents() {
			agents[agent] += n
		}
	}

	key := appKey(notifypb.TypeApp, ref, "overload")
	switch {
	case len(s.Vitals) == 0:
		s.unknown(key)
	case refused == 0:
		s.appEnded(key, ref, " is no longer overloaded")
	default:
		s.add(&Problem{
			Key:      key,
			Kind:     AppOverloaded,
			Subject:  inProject("app", ref),
			Severity: failure,
			Title:    AppName(ref) + " is overloaded",
			Detail: fmt.Sprintf("it gets more requests than it can serve, and %d were refused; paths: %s; user agents: %s",
				refused, largestShares(paths), largestShares(agents)),
			Impact: "Visitors who came before the crowd are served first. Many others are told to try again.",
			Remedy: fmt.Sprintf("give the app more instances or workers, or keep crawlers out; %q shows who asks", commandLine("logs", ref)),
			advice: advise(showLogs),
			Hold:   Grace / 2,
		})
	}
	return refused > 0
}

// largestShares lists the most frequent texts. They are quoted, because anybody can choose them.
func largestShares(counts map[string]uint32) string {
	var total uint32
	for _, n := range counts {
		total += n
	}
	texts := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})

	var shares []string
	for _, text := range texts[:min(len(texts), namedSources)] {
		if percent := 100 * counts[text] / max(total, 1); percent >= minSourcePercent {
			shares = append(shares, fmt.Sprintf("%q (%d%%)", text, percent))
		}
	}
	return cmp.Or(strings.Join(shares, ", "), "many different ones")
}
