// Package builds limits those parts of builds that a runner cannot put into the slice for builds: its own hooks and
// builders, and the steps of Dockerfiles with Docker 20.10, whose BuildKit ignores "--cgroup-parent".
//
// Such a step is limited where it is. Moving it would free it of the filter for devices, which runc attaches to its
// cgroup. The package must not know what is built, or for whom.
package builds

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/internal/buildstep"
	"waypoint/internal/logonce"
	"waypoint/internal/pace"
	"waypoint/internal/slice"
	"waypoint/machine/cgroup"
)

const (
	interval = 200 * time.Millisecond
	// runnerPath is the cgroup of the runner, and commandsPath that of its hooks and builders.
	runnerPath   = "/system.slice/waypoint-runner.service"
	commandsPath = slice.BuildsPath + "/commands"
)

// Limiter limits the builds of one machine.
type Limiter struct {
	// Cgroups is the directory at which the machine's cgroups of version 2 are mounted.
	Cgroups string
	// ReasonFile is the path of the file that buildstep.ReasonFile describes.
	ReasonFile string
	// DataDir returns where the engine has its data, or "" while that is not known.
	DataDir func() string
	// SpareMemory returns how many more bytes builds may take. It is negative if they must give some back.
	SpareMemory func() int64
	Logger      hclog.Logger
}

// Run limits new builds until ctx ends.
func (l *Limiter) Run(ctx context.Context) error {
	var causes logonce.Filter
	for range pace.Beats(ctx, interval) {
		err := errors.Join(l.moveCommands(), l.limitSteps())
		if err != nil && causes.First(err.Error()) {
			l.Logger.Warn("failed to limit a build", "error", err)
		}
	}
	return ctx.Err()
}

// moveCommands moves hooks and builders out of the runner's cgroup, where they would use the reserve of the services.
func (l *Limiter) moveCommands() error {
	var failures []error
	target := l.Cgroups + commandsPath
	for _, pid := range buildstep.Processes(l.Cgroups + runnerPath) {
		if !buildstep.IsRanked(pid) {
			continue
		}
		if err := os.Mkdir(target, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return unlessGone(err)
		}
		failures = append(failures, set(target, "cgroup.procs", strconv.Itoa(pid)))
	}
	return errors.Join(failures...)
}

func (l *Limiter) steps() []buildstep.Step {
	if dir := l.DataDir(); dir != "" {
		return buildstep.List(dir)
	}
	return nil
}

func (l *Limiter) limitSteps() error {
	var failures []error
	steps := l.steps()
	for _, step := range steps {
		step.Rank()
		// If only one of its processes were killed, the step would fail with an exit code that hides the cause.
		failures = append(failures, set(step.Cgroup("memory"), "memory.oom.group", "1"))
	}
	isInSlice := func(s buildstep.Step) bool { return strings.Contains(s.Cgroup("memory"), slice.BuildsPath+"/") }
	if outside := slices.DeleteFunc(steps, isInSlice); len(outside) > 0 {
		failures = append(failures, limitInPlace(outside, l.SpareMemory()))
	}
	return errors.Join(failures...)
}

// KillAll kills all builds, and reports whether there were any. Their jobs fail with the reason, which follows the word
// "because". It may be called while Run runs.
func (l *Limiter) KillAll(reason string) bool {
	dirs, _ := filepath.Glob(l.Cgroups + slice.BuildsPath + "/*") // The pattern is valid.
	for _, step := range l.steps() {
		dirs = append(dirs, step.Cgroup("memory"))
	}
	var groups []cgroup.Group
	for _, dir := range dirs {
		if group, found := groupAt(dir); found {
			groups = append(groups, group)
		}
	}
	if len(groups) == 0 {
		return false
	}
	err := os.WriteFile(l.ReasonFile, []byte(reason), 0o644)
	for _, group := range groups {
		err = errors.Join(err, group.Kill())
	}
	if err != nil {
		l.Logger.Warn("failed to kill a build", "error", err)
	}
	return true
}
