package copies

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/machine/btrfs"
)

// backups returns snapshots, oldest first. Their kinds follow from their IDs.
func backups(ids string) (list []*copiespb.Snapshot) {
	for i, id := range strings.Fields(ids) {
		s := &copiespb.Snapshot{
			Id: id, Kind: copiespb.Snapshot_KIND_DEPLOYMENT, Round: &copiespb.Round{}, CreatedAt: timestamppb.New(time.Unix(int64(i), 0)),
		}
		switch {
		case strings.HasPrefix(id, "hourly"):
			s.Kind = copiespb.Snapshot_KIND_SCHEDULE
		case strings.HasPrefix(id, "takeover"):
			s.Kind = copiespb.Snapshot_KIND_TAKEOVER
		}
		list = append(list, s)
	}
	return list
}

func TestANeighborLosesOnlyHourlyBackupsToAVolumeThatGrows(t *testing.T) {
	const short, exhausted = 20, 5 // free bytes of a reserve of 40
	for _, c := range []struct {
		among       string
		bytes, free uint64
		want        string
	}{
		{"v1 greedy1 hourly1 hourly2", 10, short, "hourly1"},
		{"v1 greedy1 hourly1 hourly2", 100, exhausted, "hourly1 hourly2"},
		{"v1 greedy1 greedy2", 10, short, "greedy1"},
		{"v1 greedy1 greedy2", 100, short, "greedy1 greedy2"},
		{"v1 v2 v3", 100, short, ""},
		{"v1 v2 v3", 100, exhausted, "v1 v2"},
		{"v1 hourly1", 0, exhausted, ""},
	} {
		var candidates []candidate
		for _, s := range backups(c.among) {
			candidates = append(candidates, candidate{snapshot: s, held: btrfs.Held{Last: 10}, fillsStore: strings.HasPrefix(s.GetId(), "greedy")})
		}
		var chosen []string
		for _, one := range choose(candidates, c.bytes, btrfs.Room{Free: c.free, Reserve: 40}) {
			chosen = append(chosen, one.snapshot.GetId())
		}
		if got := strings.Join(chosen, " "); got != c.want {
			t.Errorf("for %d bytes among %q with %d free: got %q, want %q", c.bytes, c.among, c.free, got, c.want)
		}
	}
}

func TestTheNewestBackupAndTheWayBackAreNeverEvicted(t *testing.T) {
	for all, want := range map[string]string{
		"v1":                     "",
		"v1 hourly1 v2 hourly2":  "v1 hourly1",
		"hourly1 hourly2 v1 v2":  "hourly1 v1",
		"v1 takeover1 takeover2": "takeover1",
	} {
		v := &copiespb.Volume{Snapshots: backups(all)}
		var evictable []string
		for _, s := range v.GetSnapshots() {
			if mayEvict(v, s) {
				evictable = append(evictable, s.GetId())
			}
		}
		if got := strings.Join(evictable, " "); got != want {
			t.Errorf("of %q, %q may go, want %q", all, got, want)
		}
	}
}
