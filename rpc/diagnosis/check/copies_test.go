package check

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/internal/mobility"
	"waypoint/rpc/diagnosis/inventory"
)

// withCopies adds the app wiki, whose volume is written on a and confirmed by b and c, and then lets change alter them.
func withCopies(change func(*inventory.App, *copiespb.Volume)) func(*inventory.Cluster) {
	return func(c *inventory.Cluster) {
		app := inventory.App{Ref: ref("wiki"), Platform: mobility.OnCopies, Replicas: 1, Home: "a"}
		app.Instances = []inventory.Instance{{ID: "wiki-a", Machine: "a", Serves: true}}
		copies := &copiespb.Volume{Writer: "a", Confirmers: []string{"b", "c"}}
		for _, name := range []string{"a", "b", "c"} {
			copies.Holders = append(copies.Holders, &copiespb.Holder{Machine: name, Holding: &copiespb.Holding{}})
		}
		change(&app, copies)
		c.Apps = append(c.Apps, app)
		c.Volumes = []inventory.Volume{{Ref: ref("pages"), Machine: "a", Backup: c.Databases[0].Backup, Copies: copies}}
	}
}

func TestVolumesWithCopies(t *testing.T) {
	noBtrfs := func(c *inventory.Cluster) {
		c.Machines[1].Row.Facts.Store = &copiespb.StoreFacts{Unsupported: "the kernel has no btrfs"}
	}
	runScenarios(t, []scenario{
		{name: "a confirmer takes over", change: withCopies(func(*inventory.App, *copiespb.Volume) {})},
		{
			name: "no confirmer, but a drain can move it",
			change: withCopies(func(app *inventory.App, v *copiespb.Volume) {
				app.Obstacle = "no copy is up to date"
				v.Confirmers = nil
			}),
			want: "a loses no-current-copy, a stops no-takeover", says: "its newest writes are lost",
		},
		{
			name: "no other holder",
			change: withCopies(func(app *inventory.App, v *copiespb.Volume) {
				app.Obstacle = "it has no copy"
				app.Stuck = true
				v.Confirmers = nil
				v.Holders = v.Holders[:1]
			}),
			want: "a stops no-takeover blocks, a loses no-current-copy", says: "which is in s3://acme/shop",
		},
		{
			name: "asynchronous",
			change: withCopies(func(_ *inventory.App, v *copiespb.Volume) {
				v.Options = &copiespb.Options{Asynchronous: true}
			}),
			want: "a note async-replication",
		},
		{
			name: "a copy is behind",
			change: withCopies(func(_ *inventory.App, v *copiespb.Volume) {
				since := timestamppb.New(healthy().Now.Add(-time.Hour))
				v.Holders[0].Holding.Lags = []*copiespb.Lag{{Machine: "c", Since: since, Problem: "it is full"}}
			}),
			want: "* note copy-behind", says: "behind: it is full",
		},
		{
			name: "a copy is damaged",
			change: withCopies(func(_ *inventory.App, v *copiespb.Volume) {
				damage := &copiespb.Damage{Files: []string{"index"}, More: 2}
				v.Holders[1].Holding.Integrity = &copiespb.Integrity{Damage: damage}
			}),
			want: "* note copy-damaged", says: `on b, which cannot read "index" and 2 more`,
		},
		{
			name:   "the app is down",
			change: withCopies(func(app *inventory.App, _ *copiespb.Volume) { app.Instances = nil }),
			want:   "* stops already-down",
		},
		{name: "no btrfs, and no need for it", change: noBtrfs},
		{
			name: "no btrfs",
			change: func(c *inventory.Cluster) {
				noBtrfs(c)
				c.UsesCopies = true
			},
			want: "* note store", says: "b: it cannot keep volumes with copies: the kernel has no btrfs",
		},
	})
}
