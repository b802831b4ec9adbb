package command

import (
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/command/cli"
	"waypoint/test/clitest"
)

func TestSnapshotsShowTheirSizesAndEvictions(t *testing.T) {
	w := answerCopies(t, "a", uploadsWith(func(v *copiespb.Volume) {
		v.Evictions = []*copiespb.Eviction{{Snapshot: v.Snapshots[0], Machine: "b", EvictedAt: clitest.Ago(time.Hour)}}
		v.Snapshots = v.Snapshots[2:]
		v.Holder("a").Holding.SnapshotSizes = []*copiespb.SnapshotSize{{Id: "S3", HeldBytes: 9 << 20, ExclusiveBytes: 2 << 20}}
	}))
	w.Prints(`
BEFORE   TAKEN                    AGE     ID  HOLDS  FREES
restore  2026-03-01 11:00:00 UTC  1h ago  S4  -      -
cron/v2  2026-03-01 10:00:00 UTC  2h ago  S3  9 MiB  2 MiB
The snapshot from before web/v12 was deleted 1h ago, because the volume storage on b was filling up.
`, "volume", "snapshots", "uploads")
	if stdout, _ := w.Succeeds("volume", "list"); !strings.Contains(stdout, "deleted at 2026-03-01 11:00:00 UTC") {
		t.Errorf("the list is\n%s", stdout)
	}
}

func TestSnapshotsAreDeletedOnlyByClearNamesAndWithApproval(t *testing.T) {
	const method = copiesService + "DeleteSnapshots"
	w := answerCopies(t, "a", uploadsWith(nil))
	w.Cluster.Answer(method, &copiespb.VolumeResponse{Volume: uploadsWith(nil)})
	args := func(rest string) []string { return strings.Fields("volume delete-snapshot " + rest) }
	w.Fails(cli.ExitUsage, "at least one of its snapshots", args("uploads")...)
	w.Fails(cli.ExitUsage, "before web/v12 (3h ago) or a restore (1h ago).", args("uploads restore v12")...)
	w.Fails(cli.ExitUsage, `2 snapshots from before "v2"`, args("-auto-approve uploads v2")...)
	w.Fails(cli.ExitFailure, `no snapshot "S5"`, args("-auto-approve uploads v12 S5")...)
	w.Fails(cli.ExitFailure, "plain volume", args("cache v12")...)
	if n := w.Cluster.Called(method); n != 0 {
		t.Fatalf("%d deletions were sent", n)
	}
	w.Prints("Deleted 2 snapshots of volume uploads.\n", args("-auto-approve uploads v12 S1 cron/v2")...)
	if got := w.Cluster.Request(method).(*copiespb.DeleteSnapshotsRequest); !slices.Equal(got.GetSnapshotIds(), []string{"S1", "S3"}) {
		t.Errorf("sent %v", got)
	}
	if stdout, _ := w.Succeeds(args("-auto-approve -json uploads S2")...); !strings.Contains(stdout, `"snapshots"`) {
		t.Errorf("the JSON is %s", stdout)
	}
	if got := completes(w, "waypoint volume delete-snapshot uploads cr"); got != "cron/v2" {
		t.Errorf("a snapshot is completed with %q", got)
	}
}
