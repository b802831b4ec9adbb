package sandbox

import (
	"context"
	"os"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/buildstep"
	"waypoint/internal/procgroup"
	"waypoint/internal/rank"
	"waypoint/internal/slice"
	"waypoint/internal/task"
	"waypoint/runner/engine"
)

const (
	// KilledCode is the exit code that shells and engines report for a process that has got SIGKILL.
	KilledCode = 137
	// stepInterval is the time between two looks for new steps, each of which reads one small directory.
	stepInterval = 20 * time.Millisecond
	// rankPasses is how often new processes are ranked. A pass finds the children that were forked during the last.
	rankPasses = 2
)

// Killed adds the cause to the failure of a build that was killed. The result is of the kind errs.Invalid, so the job
// is not tried again: the build would exhaust the next machine too.
func Killed(failure error, startedAt time.Time) error {
	return errs.New(errs.Invalid, "%v: it was killed, %s", failure, whyKilled(buildstep.ReasonFile, startedAt))
}

func whyKilled(reasonFile string, startedAt time.Time) string {
	info, err := os.Stat(reasonFile)
	if err == nil && info.ModTime().After(startedAt) {
		if reason, err := os.ReadFile(reasonFile); err == nil {
			return "because " + string(reason)
		}
	}
	return "most likely for lack of memory, of which builds get only what the apps leave: " +
		"let it run fewer jobs at once, or build on a machine with more free memory"
}

// hasSlice reports whether the engine at an address is on a machine that has the slice for builds.
func hasSlice(host string) bool {
	_, err := os.Stat("/sys/fs/cgroup" + slice.BuildsPath)
	return err == nil && isMachineEngine(host)
}

// BuildArguments returns the arguments with which "docker build" runs its steps in the slice for builds. BuildKit takes
// a path with either cgroup driver. Docker 20.10 ignores the argument, and the machine service limits its steps.
func BuildArguments(e *engine.Engine) []string {
	if !hasSlice(e.Endpoint.Host) {
		return nil
	}
	return []string{"--cgroup-parent=" + slice.BuildsPath}
}

// Limit gives a container that is about to be created the class and the slice of builds.
func Limit(ctx context.Context, c *client.Client, labels map[string]string, host *container.HostConfig) error {
	labels[rank.Label] = string(rank.Build)
	host.OomScoreAdj = rank.Build.OOMScoreAdj()
	if !hasSlice(c.DaemonHost()) {
		return nil
	}
	answer, err := c.Info(ctx, client.InfoOptions{})
	if err != nil {
		return errs.New(errs.Unavailable, "ask the Docker engine for its cgroup driver: %w", err)
	}
	host.CgroupParent = slice.BuildsPath
	if answer.Info.CgroupDriver == "systemd" {
		host.CgroupParent = slice.Builds
	}
	return nil
}

// rankCommand ranks a command that has just started. Later children inherit the score. The command may have
// been faster, so its group is searched too. The machine service moves ranked processes to the slice for builds.
func rankCommand(pid int, group *procgroup.Group) {
	buildstep.Rank(pid)
	for range rankPasses {
		for _, member := range group.PIDs() {
			buildstep.Rank(member)
		}
	}
}

// rankSteps does the machine service's ranking of steps where there is no such service, until ctx ends. Only root can.
func rankSteps(ctx context.Context, e *engine.Engine) {
	if os.Geteuid() != 0 || !e.Endpoint.IsSocket() {
		return
	}
	answer, err := e.Info(ctx, client.InfoOptions{})
	if err != nil {
		return // The build reports what is wrong with the engine.
	}
	ranked := map[string]int{}
	for task.Sleep(ctx, stepInterval) == nil {
		for _, step := range buildstep.List(answer.Info.DockerRootDir) {
			if ranked[step.ID] < rankPasses {
				step.Rank()
				ranked[step.ID]++
			}
		}
	}
}
