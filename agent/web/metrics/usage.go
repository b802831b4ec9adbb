package metrics

import (
	"slices"

	"waypoint/api/entrypointpb"
	"waypoint/rpc/session/usage"
)

// maxApps bounds the apps with metrics of their own. All further apps share one set of metrics, whose labels are empty.
const maxApps = 500

// usageOfApps returns the metrics of the CPU and memory of the instances that are connected to this node, by app.
func usageOfApps(store *usage.Store) []family {
	type combiner func(a, b float64) float64
	sum := func(a, b float64) float64 { return a + b }
	highest := func(a, b float64) float64 { return max(a, b) }
	each := func(name, help string, value func(*entrypointpb.Usage) float64, combine combiner) family {
		return gauges(name, help, func(emit emit) {
			samples := store.Current()
			// The order decides which apps are within maxApps, so it must be the same for each request.
			slices.SortFunc(samples, func(a, b usage.Sample) int { return a.App.Compare(b.App) })
			values := map[usage.App]float64{}
			for _, s := range samples {
				if _, named := values[s.App]; !named && len(values) >= maxApps {
					s.App = usage.App{}
				}
				values[s.App] = combine(values[s.App], value(s.Usage))
			}
			for app, v := range values {
				emit(v, app.Project, app.App, app.Workspace)
			}
		}, "project", "app", "workspace")
	}
	return []family{
		each("waypoint_app_instances_measured", "Instances of an app that report their CPU and memory to this node.",
			func(*entrypointpb.Usage) float64 { return 1 }, sum),
		each("waypoint_app_cpu_cores", "CPU that the measured instances of an app use together.",
			func(u *entrypointpb.Usage) float64 { return float64(u.GetCpuMillicores()) / 1000 }, sum),
		each("waypoint_app_memory_bytes", "Memory that the measured instances of an app use together.",
			func(u *entrypointpb.Usage) float64 { return float64(u.GetMemoryBytes()) }, sum),
		each("waypoint_app_cpu_limit_ratio",
			"Highest share of its CPU limit that an instance of an app uses; 0 without limits.",
			(*entrypointpb.Usage).CPUShare, highest),
		each("waypoint_app_memory_limit_ratio",
			"Highest share of its memory limit that an instance of an app uses; 0 without limits.",
			(*entrypointpb.Usage).MemoryShare, highest),
	}
}
