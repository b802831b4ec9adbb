package problems_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/version"
)

// beginProbation makes all servers have got this release some time ago.
func (w *world) beginProbation(ago time.Duration, known []uint64) {
	for _, node := range w.Store.Read().Nodes() {
		edit(w, node, func(n *clusterpb.Node) {
			n.Build = version.Build()
			n.Probation = &clusterpb.Probation{Release: version.Release, Since: in(-ago), KnownProblems: known}
		})
	}

	entry := w.Store.Begin()
	tx := entry.Command()
	tx.SetNodeVersion(version.Ranges().GetNode().GetMin())
	tx.Commit()
	entry.Commit(w.Store.Meta().Index, w.Store.Meta().Time)
}

func (w *world) input() problems.Input {
	return problems.Input{State: w.Store.Read(), Now: time.Now(), Servers: w.Members(), Vitals: w.vitals, URL: w.URL}
}

func TestTheStatusSaysWhatKeepsAProbationFromEnding(t *testing.T) {
	for name, tt := range map[string]struct {
		before, after problems.Kind
		want          string
	}{
		"all is well":            {"", "", "if nothing has got worse"},
		"an app was down before": {problems.AppDown, "", "if nothing has got worse"},
		"an app goes down":       {"", problems.AppDown, "while this has got worse: shop/web"},
		"a server is lost":       {"", problems.ServerLost, "while this has got worse: Server b is lost"},
		"it was restarting":      {problems.ServerLost, "", "while this has got worse: Server b is lost"},
		"updates appear":         {"", problems.SecurityUpdates, "if nothing has got worse"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			raise := func(kind problems.Kind) {
				if kind != "" {
					examples()[kind].raise(w)
				}
			}
			raise(tt.before)
			w.beginProbation(2*day, problems.BeforeUpgrade(w.input()))
			raise(tt.after)

			if got := problems.Find(w.input()).Problem("server/probation/").Detail; !strings.Contains(got, tt.want) {
				t.Errorf("%s: the status says %q, want %q", name, got, tt.want)
			}
		})
	}
}
