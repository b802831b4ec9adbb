package operator

import (
	"context"
	"strings"
	"testing"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
	"waypoint/test/must"
)

func TestDrainDoesNotWaitForAStoppedNode(t *testing.T) {
	stopped := &clusterpb.DrainStatusResponse{Node: &clusterpb.Node{Name: "n2", DrainedAt: clitest.Ago(time.Minute)}, Stopped: true, Voters: 3, Needed: 2}
	d := &nodeDrainWatcher{progress: func(string) {}, node: stopped.GetNode(), lastResponse: time.Now()}
	if done, err := d.check(stopped); done {
		t.Errorf("it gives up at once: %v", err)
	}
	d.lastResponse = d.lastResponse.Add(-maxSilence)
	if done, err := d.check(stopped); !done || !errs.Is(err, errs.Unavailable) {
		t.Errorf("after %s: done %v, %v", maxSilence, done, err)
	}
}

func TestDrainEndsAtItsTimeLimit(t *testing.T) {
	w := clitest.New(t, nil)
	cc, err := w.Dial(cli.Target{})
	must.NoError(t, err)
	defer cc.Close()
	ctx, cancel := context.WithDeadline(t.Context(), time.Now().Add(-time.Second))
	defer cancel()
	d := &nodeDrainWatcher{api: clusterpb.NewClusterClient(cc), node: &clusterpb.Node{Id: "N2", Name: "n2"}}
	if err := d.run(ctx, time.Minute); !errs.Is(err, errs.Deadline) || !strings.Contains(err.Error(), "cannot be stopped safely after 1m0s") {
		t.Error(err)
	}
}
