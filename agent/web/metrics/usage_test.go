package metrics

import (
	"fmt"
	"testing"
	"time"

	"waypoint/api/entrypointpb"
	"waypoint/rpc/session/usage"
)

func TestUsageIsByAppForABoundedNumberOfApps(t *testing.T) {
	store := usage.NewStore(time.Now)
	for i := range maxApps + 2 {
		app := usage.App{Project: "shop", App: fmt.Sprintf("%04d", i), Workspace: "default"}
		store.Add(app.App+"a", app, &entrypointpb.Usage{CpuMillicores: 250, CpuLimitMillicores: 1000, MemoryBytes: 90, MemoryLimitBytes: 100})
		store.Add(app.App+"b", app, &entrypointpb.Usage{CpuMillicores: 500, MemoryBytes: 20, MemoryLimitBytes: 200})
	}
	want := [][2]float64{{2, 4}, {0.75, 1.5}, {110, 220}, {0.25, 0.25}, {0.9, 0.9}} // of the first app, and of the last two together
	for i, f := range usageOfApps(store) {
		byApp := map[string]float64{}
		f.read(func(value float64, labels ...string) { byApp[labels[1]] = value })
		if got := [2]float64{byApp["0000"], byApp[""]}; len(byApp) != maxApps+1 || got != want[i] {
			t.Errorf("%v has %d series and the values %v, want %v", f.desc, len(byApp), got, want[i])
		}
	}
}
