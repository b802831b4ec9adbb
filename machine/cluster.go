package machine

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/backoff"
	"waypoint/internal/logonce"
	"waypoint/internal/task"
)

const (
	// silenceLimit is how long a server may send nothing, not even a heartbeat, before the service asks another one.
	silenceLimit = 20 * time.Second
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
	for {
		err := s.watch(ctx, func(wish *machinepb.WatchResponse) bool {
			retry.succeeded()
			s.wishes.put(wish)
			return true
		})
		if err := retry.after(ctx, err); err != nil {
			return err
		}
	}
}

// watch calls receive with each wish of one stream, until the stream fails or receive returns false.
func (s *Service) watch(ctx context.Context, receive func(*machinepb.WatchResponse) bool) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(silenceLimit, func() {
		cancel(errs.New(errs.Unavailable, "the server has sent nothing for %s", silenceLimit))
		if server := s.cfg.Cluster.Current(); server != "" {
			s.cfg.Cluster.Avoid(server)
		}
	})
	defer silence.Stop()
	stream, err := s.api.Watch(ctx, &machinepb.WatchRequest{})
	for err == nil {
		var wish *machinepb.WatchResponse
		wish, err = stream.Recv()
		silence.Reset(silenceLimit)
		if err == nil && !wish.GetHeartbeat() && !receive(wish) {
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
		_, err := s.api.Report(ctx, &machinepb.ReportRequest{Facts: facts})
		if err == nil {
			retry.succeeded()
			sent = facts
			sentAt = time.Now()
			continue
		}
		sent = nil // The cluster may have got the facts all the same.
		if err := retry.after(ctx, err); err != nil {
			return err
		}
	}
}

// hasNews reports whether facts differ in more than the numbers that change all the time.
func hasNews(before, now *machinepb.Facts) bool {
	isSameMesh := before.GetMesh() == now.GetMesh() &&
		slices.Equal(before.GetPublicKey(), now.GetPublicKey()) &&
		slices.Equal(before.GetMeshPeers(), now.GetMeshPeers())
	return !isSameMesh || before.GetProblem() != now.GetProblem() ||
		before.GetRebootRequired() != now.GetRebootRequired()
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

// after waits after a failure. It returns an error only if ctx ends.
func (r *retrier) after(ctx context.Context, failure error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	isNew := r.causes.First(failure.Error())
	if !errs.Is(failure, errs.Unauthenticated) {
		if isNew {
			r.logger.Warn(r.message, "error", failure)
		}
		return r.pause.Wait(ctx)
	}
	if isNew {
		r.logger.Error(r.message, "error", failure,
			"remedy", `if the machine still belongs to the cluster, "waypoint machine add" gives it a new token`)
	}
	return task.Sleep(ctx, refusedPause)
}
