// Package packages looks for updates of a machine's system, and installs them while the machine is drained for that.
// At all other times, it keeps Docker's packages as they are. The cluster chooses only the time: no value that it sends
// reaches a command.
//
// It must not know how the cluster decides which machine is next.
//
// An update of Docker, containerd or runc can stop all containers, and unattended-upgrades would install it on all
// machines within the same hour. So a pin hides these updates outside of a round, and needrestart leaves them alone.
package packages

import (
	"context"
	"os"
	"os/exec"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/machinepb"
	"waypoint/internal/clock"
	"waypoint/internal/shorten"
	"waypoint/internal/task"
)

const (
	refreshInterval = 6 * time.Hour
	retryInterval   = 10 * time.Minute
	// quietTime is how long after somebody else's use of APT the updates are counted again.
	quietTime = 15 * time.Second

	// These are within the limits of the API.
	maxNames = 8
	maxName  = 256
	maxError = 1024
)

// Updater looks after the packages of this machine.
type Updater struct {
	logger hclog.Logger
	run    func(context.Context, step) (string, error)
	wish   atomic.Pointer[machinepb.WatchResponse]
	facts  atomic.Pointer[machinepb.Packages]

	// Only Run uses these.
	refreshAt time.Time
	counted   time.Time // the last change of APT's files that the facts include
}

// New returns an updater. It does nothing unless it is enabled and the machine has APT.
func New(enabled bool, logger hclog.Logger) *Updater {
	// A machine that boots has better things to do than to download lists.
	u := &Updater{logger: logger, run: runAPT, refreshAt: time.Now().Add(time.Hour)}
	if _, err := exec.LookPath("apt-get"); enabled && err == nil {
		u.facts.Store(&machinepb.Packages{})
	}
	return u
}

// Follow takes what the cluster wants now. It does not block.
func (u *Updater) Follow(wish *machinepb.WatchResponse) { u.wish.Store(wish) }

// Facts returns what is known about updates, or nil if the machine cannot be patched. The caller must not change it.
func (u *Updater) Facts() *machinepb.Packages { return u.facts.Load() }

// Run works until ctx ends. An installation that has begun goes on after that.
func (u *Updater) Run(ctx context.Context) error {
	for u.Facts() != nil {
		u.takeStep(ctx, time.Now(), lastChange("/var/lib/dpkg/status", "/var/lib/apt/lists"))
		if err := task.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	return nil
}

// takeStep takes the step that is due, if any. APT's files have last changed at changedAt.
func (u *Updater) takeStep(ctx context.Context, now, changedAt time.Time) {
	facts := proto.CloneOf(u.Facts())
	wish := u.wish.Load()
	drain, round := wish.GetMachine().GetDrain(), wish.GetPatchRoundId()
	isStale := !changedAt.Equal(u.counted) && now.Sub(changedAt) > quietTime
	switch {
	case drain.Installs() && drain.GetId() != facts.GetDrainId():
		u.logger.Info("the machine is drained; installing updates", "drain", drain.GetId())
		facts.DrainId = drain.GetId()
		facts.InstallError = u.count(ctx, install, facts)
	case drain.GetPatch(): // Nothing may delay the installation, or change what it installs.
		return
	case round != "" && round != facts.GetRoundId(), now.After(u.refreshAt):
		facts.RoundId = round
		facts.CheckError = u.count(ctx, refresh, facts)
		u.refreshAt = now.Add(refreshInterval)
	case facts.GetCheckedAt() == nil, isStale && facts.GetCheckError() == "":
		facts.CheckError = u.count(ctx, list, facts)
	default:
		return
	}
	if facts.GetCheckError() != "" {
		u.refreshAt = now.Add(retryInterval)
	}
	u.counted = changedAt
	if ctx.Err() == nil {
		u.facts.Store(facts)
	}
}

// count runs a step, notes in facts which updates are left, and returns the text of its error.
func (u *Updater) count(ctx context.Context, what step, facts *machinepb.Packages) string {
	simulation, err := u.run(ctx, what)
	facts.CheckedAt = timestamppb.New(clock.Now())
	if err != nil {
		u.logger.Warn("a step with APT has not succeeded", "step", what, "error", err)
		return shorten.Line(err.Error(), maxError)
	}
	all, security := parsePending(simulation)
	facts.Updates = uint32(len(all))
	facts.SecurityUpdates = uint32(len(security))
	facts.SecurityNames = nil
	for _, name := range security[:min(len(security), maxNames)] {
		facts.SecurityNames = append(facts.SecurityNames, shorten.Line(name, maxName))
	}
	return ""
}

// lastChange returns the newest time of modification among the files that exist.
func lastChange(paths ...string) (last time.Time) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last
}
