package problems_test

import (
	"testing"
	"time"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/rpc/diagnosis/problems"
)

func TestTheForkOfARestoreTestHasNoProblems(t *testing.T) {
	w := newWorld(t)
	w.job("j", jobpb.Operation_OPERATION_UP, "web", jobpb.State_STATE_FAILED)
	for _, isTest := range []bool{false, true} {
		put(w, &projectpb.Fork{Project: "shop", Workspace: "default", Complete: true, IsTest: isTest})
		input := problems.Input{State: w.Store.Read(), Now: time.Now(), Servers: w.Members(), Vitals: w.Vitals(), URL: w.URL}
		if found := problems.Find(input).Problems; (len(found) == 0) != isTest {
			t.Errorf("in a test: %v, there are %d problems", isTest, len(found))
		}
	}
}

func TestAFailedRestoreTestAndLateBackupsAreTwoProblems(t *testing.T) {
	w := newWorld(t)
	put(w, &bucketpb.Settings{Folder: "f", CreatedAt: in(-day), Manifests: &backuppb.Status{BackedUpAt: in(0)}})
	w.project(func(p *projectpb.Project) {
		p.LeftOutVolumes = nil
		failure := &backuppb.Failure{At: in(0), Error: "web is not ready"}
		p.RestoreTests = []*projectpb.RestoreTest{{Workspace: "default", Failure: failure}}
	})
	input := problems.Input{State: w.Store.Read(), Now: time.Now(), Servers: w.Members(), Vitals: w.Vitals(), URL: w.URL}
	found := map[string]bool{}
	for _, p := range problems.Find(input).Problems {
		found[p.Key] = true
	}
	if !found["backup/test/shop/default/"] || !found["backup/workspace/shop/default/"] {
		t.Errorf("the problems are %v", found)
	}
}
