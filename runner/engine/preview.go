package engine

import (
	"cmp"
	"fmt"
	"io"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/system"

	"waypoint/internal/amount"
	"waypoint/runner/plugin"
)

// These are the limits of a preview's containers, unless the preview block sets others.
const (
	previewMemory   = 1 << 30
	previewNanoCPUs = 1e9
	previewPids     = 1024 // Threads count too.
)

// LimitPreview lowers the limits of a container to those of previews, if the app is in one. It writes a warning if the
// app has asked for more memory.
func LimitPreview(app plugin.App, settings *system.Info, resources *container.Resources, output io.Writer) {
	if app.PreviewLimits == nil {
		return
	}
	limits := TaskLimits(*resources)
	LimitPreviewTask(app, settings, &swarm.ResourceRequirements{Limits: limits}, output)
	resources.Memory = limits.MemoryBytes
	resources.NanoCPUs = limits.NanoCPUs
	resources.PidsLimit = &limits.Pids
}

// LimitPreviewTask is LimitPreview for the tasks of a service.
func LimitPreviewTask(app plugin.App, settings *system.Info, resources *swarm.ResourceRequirements, output io.Writer) {
	ceiling := app.PreviewLimits
	if ceiling == nil {
		return
	}
	limits := resources.Limits
	memory := cmp.Or(ceiling.MemoryBytes, previewMemory)
	if limits.MemoryBytes > memory {
		fmt.Fprintf(output, "Warning: in a preview, %s gets only %s of memory. The preview block can set more.\n",
			app.Name, amount.Bytes(uint64(memory)))
	}
	// An engine refuses a container with a limit of CPU that its kernel lacks, or that exceeds its cores.
	if settings.CPUCfsQuota {
		cpu := min(cmp.Or(ceiling.NanoCPUs, previewNanoCPUs), int64(settings.NCPU)*1e9)
		limits.NanoCPUs = atMost(limits.NanoCPUs, cpu)
	}
	limits.MemoryBytes = atMost(limits.MemoryBytes, memory)
	limits.Pids = atMost(limits.Pids, cmp.Or(ceiling.Pids, previewPids))
}

// atMost returns the lower of a ceiling and a limit, which is unlimited unless it is positive.
func atMost(limit, ceiling int64) int64 {
	if limit <= 0 {
		return ceiling
	}
	return min(limit, ceiling)
}

// TaskLimits returns the limits of a container in the form for the tasks of a service.
func TaskLimits(resources container.Resources) *swarm.Limit {
	limits := &swarm.Limit{NanoCPUs: resources.NanoCPUs, MemoryBytes: resources.Memory}
	if resources.PidsLimit != nil {
		limits.Pids = *resources.PidsLimit
	}
	return limits
}
