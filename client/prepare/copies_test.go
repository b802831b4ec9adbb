package prepare

import (
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
)

// Copies do not report each round, so one without a reported round may well have files.
func TestCopyWithoutAReportedRoundIsOfUnknownAge(t *testing.T) {
	v := &copiespb.Volume{Name: "uploads", Writer: "a", Holders: []*copiespb.Holder{{Machine: "a"}, {Machine: "b"}}}
	got := DescribeLoss([]*volumepb.Volume{{Copies: v}}, "a", time.Now())
	if want := "uploads: the copy on b is behind, and has not reported by how much.\n"; !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want it to begin with %q", got, want)
	}
}
