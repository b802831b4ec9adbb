package problems_test

import (
	"testing"
	"time"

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
