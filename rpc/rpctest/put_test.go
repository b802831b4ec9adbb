package rpctest_test

import (
	"fmt"
	"sync"
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/projectpb"
	"waypoint/rpc/rpctest"
)

func TestPutLosesNoRowBesideCommands(t *testing.T) {
	const rows = 1000
	f := rpctest.New(t)

	var leaderTask sync.WaitGroup
	leaderTask.Go(func() {
		for range rows {
			f.Do(&commandpb.Command_Noop{Noop: &commandpb.Noop{}})
		}
	})
	for i := range rows {
		rpctest.Put(f, &projectpb.Project{Name: fmt.Sprint("p", i)})
	}
	leaderTask.Wait()

	for i := range rows {
		if name := fmt.Sprint("p", i); f.Store.Read().Project(name) == nil {
			t.Fatalf("the state lacks project %s, want all %d projects", name, rows)
		}
	}
}
