package copies

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

func TestScheduledBackupsAreEvictedBeforeOlderSnapshots(t *testing.T) {
	var candidates []candidate
	for i, id := range []string{"v1", "v2", "hourly1", "hourly2"} {
		s := &copiespb.Snapshot{Id: id, Kind: copiespb.Snapshot_KIND_DEPLOYMENT, CreatedAt: timestamppb.New(time.Unix(int64(i), 0))}
		if strings.HasPrefix(id, "hourly") {
			s.Kind = copiespb.Snapshot_KIND_SCHEDULE
		}
		candidates = append(candidates, candidate{snapshot: s, held: btrfs.Held{Last: 10}})
	}
	for _, c := range []struct {
		among int
		bytes uint64
		want  string
	}{{4, 10, "hourly1"}, {4, 100, "hourly1 hourly2"}, {2, 10, "v1"}} {
		var chosen []string
		for _, one := range chooseOldest(candidates[:c.among], c.bytes) {
			chosen = append(chosen, one.snapshot.GetId())
		}
		if got := strings.Join(chosen, " "); got != c.want {
			t.Errorf("for %d bytes among %d snapshots: got %q, want %q", c.bytes, c.among, got, c.want)
		}
	}
}
