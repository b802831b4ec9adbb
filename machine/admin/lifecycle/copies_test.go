package lifecycle

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
)

// addCopies adds the volume pages, which has a backup on a. The first of the holders writes.
func (c *Cluster) addCopies(holders, confirmers string) *copiespb.Volume {
	names := strings.Fields(holders)
	v := &copiespb.Volume{Id: "P", Writer: names[0], Confirmers: strings.Fields(confirmers), Phase: copiespb.Volume_PHASE_ACTIVE}
	for _, name := range names {
		v.Holders = append(v.Holders, &copiespb.Holder{Machine: name})
	}
	c.Volumes = append(c.Volumes, &volumepb.Volume{
		Project: "shop", Copies: v,
		Volume:  &deploymentpb.Volume{Workspace: "default", Name: "pages", Host: names[0], HasCopies: true},
		Backups: &volumepb.Backups{Keepers: []*volumepb.Keeper{{Host: "a", BackedUpAt: ago(0)}}},
	})
	return v
}

func TestRemovalOfAWriter(t *testing.T) {
	on := func(holders, confirmers string) func(*Cluster) {
		return func(c *Cluster) { c.addCopies(holders, confirmers) }
	}
	off := func(holders, confirmers string) func(*Cluster) {
		return func(c *Cluster) {
			c.addCopies(holders, confirmers)
			c.switchOff("c")
		}
	}
	reached := RemovalRequest{Reachable: true}
	replaced := RemovalRequest{Successor: "d"}
	runRemovals(t, map[string]removalCase{
		"it runs": {on("c a b", "a b"), reached, []string{
			"Drain c.", "Hand volume shop/pages over", "Remove c", "!loses", "!backup",
		}},
		"it runs, and has the only copy": {on("c", ""), reached, []string{"refused", "no other machine has a copy"}},
		"its successor gets a copy":      {on("c", ""), RemovalRequest{Reachable: true, Successor: "d"}, []string{"Hand volume"}},
		"it only has a copy":             {off("a b c", "b"), RemovalRequest{}, []string{"!pages"}},
		"a confirmer is left":            {off("c a b", "a b"), RemovalRequest{}, []string{"take over", "!loses", "!Restore"}},
		"an old copy is left":            {off("c a", ""), replaced, []string{"loses perhaps the newest", "!Restore"}},
		"only a backup is left":          {off("c", ""), replaced, []string{"Restore volume shop/pages on d"}},
		"repeated after the takeover":    {on("c a", "a"), RemovalRequest{Successor: "c", Removed: true}, []string{"!pages"}},
	})
}

func TestAPlainVolumeFollowsTheCopiesOfItsApp(t *testing.T) {
	c := three()
	c.addVolume("c", "a")
	c.Apps[0].Deployment.Storage.MountedCopies = []string{c.addCopies("c a b", "a b").GetId()}
	plan, err := PlanRemoval(c, RemovalRequest{Name: "c", Successor: "d", Reachable: true, Now: now()})
	if err != nil || len(plan.Moves) != 1 || plan.Moves[0].Beside != "P" {
		t.Fatalf("the plan is %+v: %v", plan, err)
	}
}

func TestRecoveryNeverTrustsTheRemainingCopy(t *testing.T) {
	c := three()
	v := c.addCopies("b a", "a")
	c.switchOff("b", "c")
	plan, err := PlanRecovery(c, RecoveryRequest{Remaining: "a", Now: now()})
	if err != nil {
		t.Fatal(err)
	}
	wantInOrder(t, plan.text(), "loses perhaps the newest writes to volume shop/pages", "!Restore", "!all confirmed")

	v.Holders = v.Holders[1:]
	if todos := c.Takeovers(); len(todos) > 0 {
		t.Errorf("a volume whose confirmer takes over needs %v", todos[0])
	}
	c.switchOff("a")
	if todos := c.Takeovers(); len(todos) != 1 || !strings.Contains(todos[0].Text, "until the machines with its copies are back") {
		t.Errorf("with a confirmer that is off, the user is to do %v", todos)
	}
	for _, confirmers := range [][]string{nil, {"a", "c"}} {
		v.Confirmers = confirmers
		const want = "waypoint volume move pages -accept-loss -project=shop -workspace=default"
		if todos := c.Takeovers(); len(todos) != 1 || !slices.Contains(todos[0].Commands, want) {
			t.Errorf("with the confirmers %v, the user is to do %v", confirmers, todos)
		}
	}
}

func TestAVolumeThatHasLostAllCopiesTakesTheJournalAndNeedsADeployment(t *testing.T) {
	now := time.Date(2026, 3, 1, 10, 30, 0, 0, time.UTC)
	backupAt := timestamppb.New(now.Add(-time.Hour))
	record := &volumepb.Volume{
		Project: "shop", Volume: &deploymentpb.Volume{Name: "pages", Workspace: "default", HasCopies: true}, JournalSince: backupAt,
	}
	summary := newSummary()
	move := departure{now: now}.planRestore(&summary, Move{Volume: record, BackupAt: backupAt}, "d")
	if !move.JournalUntil.AsTime().Equal(now) || summary.Losses[0].Todo == nil {
		t.Errorf("the journal is taken up to %v, and the plan is %+v", move.JournalUntil, summary)
	}
}
