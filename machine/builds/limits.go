package builds

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"

	"waypoint/internal/buildstep"
)

const (
	maxProcesses = 4096
	// cpuPeriod is the kernel's default, in microseconds. In each period, steps get cpuPercent of all cores. A weight
	// is not enough, because the steps are among the machine's services, and would get their share.
	cpuPeriod  = 100_000
	cpuPercent = 75
	// minMemory lets small steps run on a machine that has nothing to spare.
	minMemory = 64 << 20
)

// limitInPlace divides the spare bytes of memory and the CPU among steps. It sets the files of both versions of
// cgroups, of which a step has only one.
func limitInPlace(steps []buildstep.Step, spare int64) error {
	used := make([]int64, len(steps))
	for i, step := range steps {
		if group, found := groupAt(step.Cgroup("memory")); found {
			resident, _ := group.Memory()
			used[i] = int64(resident)
		}
	}
	quota := max(cpuPeriod*runtime.NumCPU()*cpuPercent/100/len(steps), cpuPeriod/100)
	var failures []error
	for i, limit := range memoryLimits(used, spare) {
		step := steps[i]
		failures = append(failures,
			set(step.Cgroup("pids"), "pids.max", strconv.Itoa(maxProcesses)),
			set(step.Cgroup("cpu"), "cpu.weight", "10"),
			set(step.Cgroup("cpu"), "cpu.max", fmt.Sprint(quota, cpuPeriod)),
			set(step.Cgroup("cpu"), "cpu.cfs_quota_us", strconv.Itoa(quota)),
			set(step.Cgroup("io"), "io.weight", "default 10"),
			set(step.Cgroup("memory"), "memory.max", strconv.FormatInt(limit, 10)),
			set(step.Cgroup("memory"), "memory.limit_in_bytes", strconv.FormatInt(limit, 10)),
		)
	}
	return errors.Join(failures...)
}

// memoryLimits returns the limits of steps that use so many bytes. Each may grow by an equal part of what is spare, so
// a single step that grows gets nearly all of it within a few rounds. Only the largest step bears a shortage.
func memoryLimits(used []int64, spare int64) []int64 {
	largest := slices.Index(used, slices.Max(used))
	part := spare / int64(len(used))
	limits := make([]int64, len(used))
	for i := range used {
		limits[i] = used[i] + max(part, minMemory)
	}
	limits[largest] = max(used[largest]+min(part, spare), minMemory)
	return limits
}
