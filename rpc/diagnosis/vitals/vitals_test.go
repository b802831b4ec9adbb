package vitals

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/internal/task"
)

func TestADeadServerDelaysNobodyAndIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		cache := &Cache{
			Members: func() []*clusterpb.Member {
				return []*clusterpb.Member{{Node: &clusterpb.Node{Id: "a"}}, {Node: &clusterpb.Node{Id: "b"}}}
			},
			Ask: func(ctx context.Context, id string) (*nodepb.StatusResponse, error) {
				if id == "b" && time.Since(start) > 0 { // It dies after its first answer.
					<-ctx.Done()
				}
				return &nodepb.StatusResponse{}, ctx.Err()
			},
		}
		go func() { _ = cache.Run(t.Context()) }()
		_ = task.Sleep(t.Context(), askEvery+time.Second)
		if got := cache.Latest(); len(got) != 2 || time.Since(start) != askEvery+time.Second {
			t.Errorf("while b is being asked, it has %v after %v", got, time.Since(start))
		}
		_ = task.Sleep(t.Context(), askTimeout)
		if got := cache.Latest(); len(got) != 1 || got["a"] == nil {
			t.Errorf("it has %v", got)
		}
	})
}
