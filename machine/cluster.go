package machine

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/logonce"
	"waypoint/internal/task"
)

const (
	// silenceLimit is how long a server may send nothing, not even a heartbeat, before the service asks another one.
	// It is for a server that hangs, and must end before a takeover begins. The client notices a machine that is off
	// after protocol.ProbeTimeout.
	silenceLimit = 7 * time.Second
	// hastyLimit and hastyPause pace a writer of volumes that has lost the cluster. It may have been deposed, and its
	// own server answers last when the network returns. Every few tries it is patient, in case the servers are slow.
	hastyLimit = time.Second
	hastyPause = 300 * time.Millisecond
	hastyTries = 10
	// reportInterval is the longest time between two reports.
	reportInterval = time.Minute

	minPause = 200 * time.Millisecond
	maxPause = 3 * time.Second
	// refusedPause is the pause after the cluster has refused the token, which a new try seldom changes.
	refusedPause = 30 * time.Second
)

// follow passes on what the cluster wants of this machine, from whichever server answers.
func (s *Service) follow(ctx context.Context) error {
	retry := s.newRetrier("failed to follow the cluster; the network stays as it is")
	isWriter := false
	for try := 1; ; try++ {
		firstLimit := silenceLimit
		if isWriter && try%hastyTries != 0 {
			firstLimit = hastyLimit
		}
		err := s.watch(ctx, firstLimit, func(wish *machinepb.WatchResponse) bool {
			retry.succeeded()
			s.wishes.put(wish)
			s.cfg.Volumes.Follow(wish)
			isWriter = writesVolumes(wish)
			return true
		})
		longestPause := maxPause
		if isWriter {
			longestPause = hastyPause
		}
		if err := retry.after(ctx, err, longestPause); err != nil {
			return err
		}
	}
}

func writesVolumes(wish *machinepb.WatchResponse) bool {
	isOwn := func(v *copiespb.Volume) bool { return v.GetWriter() == wish.GetMachine().GetName() }
	return slices.ContainsFunc(wish.GetVolumes(), isOwn)
}

// watch calls receive with each wish of one stream, until the stream fails or receive returns false. A server that has
// accepted the stream must send the first wish within firstLimit.
func (s *Service) watch(
	ctx context.Context, firstLimit time.Duration, receive func(*machinepb.WatchResponse) bool,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceLimit, func() {
		cancel(errs.New(errs.Unavailable, "the server has not answered in time"))
		if server := s.cfg.Cluster.Current(); server != "" {
			s.cfg.Cluster.Avoid(server)
		}
	})
	defer silence.Stop()
	stream, err := s.api.Watch(ctx, &machinepb.WatchRequest{})
	silence.Reset(firstLimit)
	for err == nil {
		var wish *machinepb.WatchResponse
		wish, err = stream.Recv()
		silence.Reset(silenceLimit)
		if err != nil {
			break
		}

		s.fence.Hear(wish)
		if !wish.GetHeartbeat() && !receive(wish) {
			return nil
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// report sends the machine's facts whenever they have news, and otherwise once in a while.
func (s *Service) report(ctx context.Context) error {
	retry := s.newRetrier("failed to report the facts of this machine")
	var sent, facts *machinepb.Facts
	var sentAt time.Time
	var sentCPU cpuTimes
	for {
		// After a failure, the same facts are sent again unless there are newer ones.
		if facts == nil || len(s.facts) > 0 {
			select {
			case facts = <-s.facts:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		if sent != nil && !hasNews(sent, facts) && time.Since(sentAt) < reportInterval {
			facts = nil
			continue
		}
		cpu := parseCPUTimes(readText("/proc/stat"))
		facts.CpuPercent = cpu.percentSince(sentCPU)
		_, err := s.api.Report(ctx, &machinepb.ReportRequest{Facts: facts})
		if err == nil {
			retry.succeeded()
			sent = facts
			sentAt = time.Now()
			sentCPU = cpu
			continue
		}
		sent = nil // The cluster may have got the facts all the same.
		if err := retry.after(ctx, err, maxPause); err != nil {
			return err
		}
	}
}

// hasNews reports whether facts differ in more than the numbers that change all the time.
func hasNews(before, now *machinepb.Facts) bool {
	isSameNetwork := before.GetMesh() == now.GetMesh() &&
		slices.Equal(before.GetPublicKey(), now.GetPublicKey()) &&
		slices.Equal(before.GetMeshPeers(), now.GetMeshPeers()) &&
		slices.Equal(before.GetRoutes(), now.GetRoutes()) &&
		slices.Equal(before.GetHiddenSubnets(), now.GetHiddenSubnets()) &&
		slices.Equal(before.GetBlockedNodes(), now.GetBlockedNodes())
	isSameConfinement := before.GetConfines() == now.GetConfines() && before.GetKeepsOffline() == now.GetKeepsOffline() &&
		slices.Equal(before.GetAddrs(), now.GetAddrs())
	isSameIncident := func(a, b *machinepb.Incident) bool { return proto.Equal(a, b) }
	isSameUse := proto.Equal(before.GetLimits(), now.GetLimits()) &&
		slices.EqualFunc(before.GetIncidents(), now.GetIncidents(), isSameIncident)
	isSameSystem := before.GetRebootRequired() == now.GetRebootRequired() &&
		proto.Equal(before.GetPackages(), now.GetPackages())
	return !isSameNetwork || !isSameConfinement || !isSameUse || before.GetProblem() != now.GetProblem() ||
		!isSameSystem || before.LacksMemory() != now.LacksMemory() || hasStoreNews(before.GetStore(), now.GetStore())
}

// hasStoreNews reports whether the facts of a store differ, apart from small changes of its use and its limit.
func hasStoreNews(before, now *copiespb.StoreFacts) bool {
	isSame := slices.Equal(before.GetKey(), now.GetKey()) && slices.Equal(before.GetStrays(), now.GetStrays()) &&
		before.GetUnsupported() == now.GetUnsupported() && before.GetProblem() == now.GetProblem()
	const steps = 20
	step := max(before.GetLimitBytes(), now.GetLimitBytes()) / steps
	differs := func(a, b uint64) bool { return max(a, b)-min(a, b) > step }
	return !isSame || differs(before.GetUsedBytes(), now.GetUsedBytes()) ||
		differs(before.GetLimitBytes(), now.GetLimitBytes())
}

// retrier paces the tries of a call, and logs each cause of failure once.
type retrier struct {
	logger  hclog.Logger
	message string
	pause   *backoff.Backoff
	causes  logonce.Filter
}

func (s *Service) newRetrier(message string) *retrier {
	return &retrier{logger: s.cfg.Logger, message: message, pause: backoff.New(minPause, maxPause)}
}

func (r *retrier) succeeded() {
	r.pause.Reset()
	r.causes.Reset()
}

// after waits after a failure, for at most longest unless the token is refused. It returns an error only if ctx ends.
func (r *retrier) after(ctx context.Context, failure error, longest time.Duration) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	isNew := r.causes.First(failure.Error())
	if !errs.Is(failure, errs.Unauthenticated) {
		if isNew {
			r.logger.Warn(r.message, "error", failure)
		}
		return task.Sleep(ctx, min(r.pause.Next(), longest))
	}
	if isNew {
		r.logger.Error(r.message, "error", failure,
			"remedy", `if the machine still belongs to the cluster, "waypoint machine add" gives it a new token`)
	}
	return task.Sleep(ctx, refusedPause)
}
