package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/internal/amount"
	"waypoint/internal/resume"
)

// This file decides how long a new version may take to start, because a migration that is killed can ruin the data.

const (
	// defaultMaxStart is how long a version that makes progress is waited for, unless its app or the job says otherwise.
	defaultMaxStart = 6 * time.Hour
	// progressPoll is the longest time between two looks for progress.
	progressPoll = 15 * time.Second
	// writesTimeout is how long an instance may take to say whether its files have changed.
	writesTimeout = 20 * time.Second
)

// slowStart is the clock for the start of one deployment. A nil clock excuses nothing.
type slowStart struct {
	began   time.Time
	allowed time.Duration // how long the start may take without any progress
	limit   time.Duration // how long it may take at most
	earlier time.Duration // how much of the limit was used before this clock began
	// ofImage returns the time that the image allows. It is called once, when that matters, and is nil afterward.
	ofImage func(context.Context) time.Duration
	// hasProgressed reports whether the deployment has made progress since a time.
	hasProgressed func(ctx context.Context, since time.Time) bool
	now           func() time.Time

	countsFrom time.Time // what has happened before this time is no new progress
	lookedAt   time.Time // when progress was last looked for
	progressAt time.Time // when progress was last seen; zero if never
	reason     string    // why the start may go on, or why it may not; empty until the app's own time is prolonged
	isOver     bool
}

func newSlowStart(d deployment) *slowStart {
	service := d.row.GetService()
	return &slowStart{
		began:   time.Now(),
		allowed: service.StartLimit(),
		limit:   cmp.Or(d.Spec.GetMaxStart().AsDuration(), service.GetMaxStart().AsDuration(), max(defaultMaxStart, d.startLimit())),
		ofImage: func(ctx context.Context) time.Duration {
			_, allowed := imageCheckOf(ctx, d)
			return allowed
		},
		hasProgressed: func(ctx context.Context, since time.Time) bool { return hasProgressed(ctx, d, since) },
		now:           time.Now,
	}
}

// mayGoOn reports whether the start may take longer than it has.
func (s *slowStart) mayGoOn(ctx context.Context) bool {
	if s.ofImage != nil {
		if allowed := s.ofImage(ctx); allowed > s.allowed {
			s.allowed = allowed
			s.reason = "its image allows " + amount.Span(min(allowed, s.limit))
		}
		s.ofImage = nil
	}
	taken := s.now().Sub(s.began)
	s.isOver = true
	switch {
	case s.earlier+taken >= s.limit:
		s.reason = fmt.Sprintf("the limit of %s is reached: raise it with -max-start, or max_start in the project file", amount.Span(s.limit))
	case taken < s.allowed:
		s.isOver = false
		if s.isLookDue() {
			s.lookForProgress(ctx)
		}
	case s.isProgressing(ctx):
		s.reason = "it logs and writes, so it gets up to " + amount.Span(s.limit)
		s.isOver = false
	case s.reason != "":
		s.reason = fmt.Sprintf("it has had %s, and shows no progress", amount.Took(taken))
	}
	return !s.isOver
}

// isProgressing reports whether the last progress is recent. A long migration may pause for longer than a short one, as
// when it builds an index.
func (s *slowStart) isProgressing(ctx context.Context) bool {
	isRecent := func() bool { return s.now().Sub(s.progressAt) < max(s.allowed/2, s.progressAt.Sub(s.began)/4) }
	if s.isLookDue() || !isRecent() {
		s.lookForProgress(ctx)
	}
	return isRecent()
}

func (s *slowStart) isLookDue() bool {
	return s.now().Sub(s.lookedAt) >= min(progressPoll, s.allowed/4)
}

// lookForProgress ignores the first half of the allowed time, since every app logs and writes when it begins.
func (s *slowStart) lookForProgress(ctx context.Context) {
	s.lookedAt = s.now()
	since := slices.MaxFunc([]time.Time{s.began.Add(s.allowed / 2), s.countsFrom}, time.Time.Compare)
	if since.Before(s.lookedAt) && s.hasProgressed(ctx, since) {
		s.countsFrom = s.lookedAt
		s.progressAt = s.now()
	}
}

// excuse withdraws the failures of the instances that are only late, if the start may go on.
func (s *slowStart) excuse(ctx context.Context, instances []instance) {
	if s == nil || !slices.ContainsFunc(instances, func(i instance) bool { return i.isLate }) || !s.mayGoOn(ctx) {
		return
	}
	for n := range instances {
		if instances[n].isLate {
			instances[n].failure = ""
			instances[n].state = "still starting: " + cmp.Or(s.reason, "it has time left")
		}
	}
}

// explain returns the end of an error's text, which says why a start has got no more time, or "".
func (s *slowStart) explain() string {
	if s == nil || !s.isOver || s.reason == "" {
		return ""
	}
	return "; " + s.reason
}

// hasProgressed reports whether a deployment has logged since a time, and files have changed in its volumes or in those
// of the apps and databases that it uses. Logs alone prove little: an app that fails also logs each attempt.
func hasProgressed(ctx context.Context, d deployment, since time.Time) bool {
	if d.row.GetPlugin() != "docker" || !d.row.GetEntrypoint() || !hasLogged(ctx, d, since) {
		return false
	}
	answer, err := d.deployments.ListInstances(ctx, &deploymentpb.ListInstancesRequest{App: d.AppRef(d.Spec.GetApp())})
	if err != nil {
		return false // The next look may succeed.
	}
	return slices.ContainsFunc(answer.GetInstances(), func(i *deploymentpb.Instance) bool {
		hasItsData := i.GetDeploymentId() == d.row.GetId() || slices.Contains(d.row.GetUses(), i.GetApp().GetApp())
		isRunning := i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED && i.GetChildPid() != 0
		return hasItsData && isRunning && hasWritten(ctx, d, i, since)
	})
}

// hasWritten asks the entrypoint of a container whether its volumes have changed since a time.
func hasWritten(ctx context.Context, d deployment, i *deploymentpb.Instance, since time.Time) bool {
	owner, err := d.getDeployment(ctx, i.GetDeploymentId())
	if err != nil || (owner.GetPlugin() != "docker" && !owner.GetDatabase()) {
		return false // Outside of a container, the mounts are those of the machine.
	}
	argv := []string{"/proc/self/exe", "--written-within", time.Since(since).String()}
	return runCheck(ctx, d, i.GetId(), argv, writesTimeout) == nil
}

func hasLogged(ctx context.Context, d deployment, since time.Time) (logged bool) {
	ctx, cancel := context.WithTimeout(ctx, logsTimeout)
	defer cancel()
	stream, err := d.logs.Stream(ctx, &logspb.StreamRequest{
		App:          d.row.GetApp(),
		DeploymentId: d.row.GetId(),
		Tail:         1,
		Sources:      []logspb.Source{logspb.Source_SOURCE_STDOUT, logspb.Source_SOURCE_STDERR},
	})
	if err != nil {
		return false
	}
	isNew := func(line *logspb.Line) bool { return line.GetTime() > since.UnixNano() }
	_ = resume.Each(stream.Recv, func(answer *logspb.StreamResponse) error { // The lines before an error count.
		for _, batch := range answer.GetBatches() {
			logged = logged || slices.ContainsFunc(batch.GetLines(), isNew)
		}
		return nil
	})
	return logged
}
