package observe

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

// Faults are measured in looks instead of seconds, so that a pause of the whole machine does not count.
const (
	lookInterval = 2 * time.Second
	// stoppedLooks lets systemd start Docker again after a crash. It has longer when the machine boots.
	stoppedLooks   countdown = 3
	stoppedAtStart countdown = 30
	// A boot lasts for at most bootLooks. It ends containerLooks after Docker's first answer, when the swarm has
	// started the containers.
	bootLooks      countdown = 45
	containerLooks countdown = 10
	// A shortage lasts if lastingLooks of the last shortageLooks have found it. A full process table has room for a
	// moment whenever a process ends.
	shortageLooks = 4
	lastingLooks  = 3
)

// countdown is how many more times something may fail before that counts.
type countdown int

func (c *countdown) step()       { *c = max(*c-1, 0) }
func (c countdown) isOver() bool { return c == 0 }

// watchMachine looks at Docker, the disks, the processes and the memory until ctx ends.
func (o *Observer) watchMachine(ctx context.Context) error {
	for task.Sleep(ctx, pace.UntilBeat(lookInterval)) == nil {
		dockerRuns := o.cfg.DockerRuns == nil || o.cfg.DockerRuns()
		var shortage linkpb.Observation_Shortage
		if o.cfg.Shortage != nil {
			shortage = o.cfg.Shortage()
		}

		o.mu.Lock()
		o.shortages.note(shortage)
		o.booting.step()
		o.stopped.step()
		if dockerRuns {
			o.stopped = stoppedLooks
		}
		o.lookAtDisk(o.cfg.File)
		if o.engine.DataDir != "" {
			o.lookAtDisk(filepath.Join(o.engine.DataDir, dockerFile))
		}
		o.mu.Unlock()
	}
	return ctx.Err()
}

// shortages is what the last looks have found, the newest first.
type shortages [shortageLooks]linkpb.Observation_Shortage

func (s *shortages) note(now linkpb.Observation_Shortage) {
	copy(s[1:], s[:])
	s[0] = now
}

func (s *shortages) isNew() bool { return s[0] != linkpb.Observation_SHORTAGE_UNSPECIFIED }

// lasting returns the shortage that most looks have found. One of memory explains one of processes.
func (s *shortages) lasting() linkpb.Observation_Shortage {
	looks := 0
	for _, found := range s {
		if found != linkpb.Observation_SHORTAGE_UNSPECIFIED {
			looks++
		}
	}

	if looks < lastingLooks {
		return linkpb.Observation_SHORTAGE_UNSPECIFIED
	}
	return slices.Max(s[:])
}

// CanStartProcess reports whether the kernel creates another process. That process ends at once, since its program
// does not exist, so the answer needs no disk.
func CanStartProcess() bool {
	_, err := syscall.ForkExec("/proc/self/missing", nil, nil)
	return !errors.Is(err, syscall.EAGAIN) && !errors.Is(err, syscall.ENOMEM)
}
