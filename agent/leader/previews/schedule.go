package previews

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"waypoint/agent/leader"
	"waypoint/api/projectpb"
	"waypoint/fsm/state"
	"waypoint/internal/githost"
	"waypoint/internal/task"
)

const (
	maxComparisons = 8 // at a time
	// minInterval is the shortest time between two comparisons of a project, even if webhooks ask for more.
	minInterval = 2 * time.Second
	// idleInterval is the time between two comparisons unless the project is polled more often.
	idleInterval = time.Hour
	// The pause after a failure doubles from firstRetry up to maxRetry.
	firstRetry = 5 * time.Second
	maxRetry   = 5 * time.Minute
)

// schedule says when a project is compared next. While busy is set, the comparison owns all other fields.
type schedule struct {
	busy atomic.Bool

	project   *projectpb.Project // as it was when the last comparison began; nil before the first
	previews  []string           // the workspaces of its previews at that time
	began     time.Time          // of the last comparison
	webhook   time.Time          // when the last comparison began that a webhook had asked for
	failures  int                // comparisons in a row
	notBefore time.Time          // the end of the host's rate limit
	memory    *memory
}

// memory has the earlier answers of a Git host that spare requests. It is for one version of the project.
type memory struct {
	cache   githost.Cache
	outside map[change]bool // see answers
	// unknownAt says when the host last had no pull request with the number of a manual preview.
	unknownAt map[uint64]time.Time
}

// Compare compares the previews of each project with its pull requests, until ctx ends.
func (t Tasks) Compare(ctx context.Context, term leader.Term) error {
	var running sync.WaitGroup
	defer running.Wait()
	schedules := map[string]*schedule{}
	slots := make(chan struct{}, maxComparisons)
	ended := make(chan struct{}, 1)
	compare := func(s *schedule) {
		slots <- struct{}{}
		s.end(t.compare(ctx, term, s))
		<-slots
		task.Wake(ended)
	}
	for ctx.Err() == nil {
		watch := state.NewWatchSet()
		watch.Also(ended)
		due, wait := beginDue(t.Store.Read().Watch(watch), schedules)
		for _, s := range due {
			running.Go(func() { compare(s) })
		}
		watch.WaitTimeout(ctx, wait)
	}
	return ctx.Err()
}

// beginDue marks the schedules that are due as busy. It returns them, and the time until the next one is due.
func beginDue(tx *state.Tx, schedules map[string]*schedule) (due []*schedule, wait time.Duration) {
	maps.DeleteFunc(schedules, func(name string, s *schedule) bool {
		return !s.busy.Load() && !tx.ComparesPullRequests(tx.Project(name))
	})
	wait = idleInterval
	for _, project := range tx.Projects() {
		if !tx.ComparesPullRequests(project) {
			continue
		}
		s := schedules[project.GetName()]
		if s == nil {
			s = &schedule{}
			schedules[project.GetName()] = s
		}
		if s.busy.Load() {
			continue // The end of its comparison wakes the loop.
		}
		var previews []string
		for _, p := range tx.Previews(project.GetName()) {
			previews = append(previews, p.GetWorkspace())
		}
		if left := time.Until(s.next(project, previews)); left > 0 {
			wait = min(wait, left)
			continue
		}
		s.begin(project, previews)
		due = append(due, s)
	}
	return due, wait
}

// next returns when the next comparison is due.
func (s *schedule) next(project *projectpb.Project, previews []string) time.Time {
	if project.GetVersion() != s.project.GetVersion() {
		return s.began.Add(minInterval) // It may have another token, with a rate limit of its own.
	}
	interval := idleInterval
	if poll := project.GetSource().GetPoll(); poll != nil {
		interval = min(interval, poll.AsDuration())
	}
	// Hosts may show a change only some time after they have sent its webhook.
	for _, delay := range []time.Duration{5 * time.Second, 15 * time.Second, time.Minute} {
		if after := s.webhook.Add(delay).Sub(s.began); after > 0 {
			interval = min(interval, after)
		}
	}
	if s.failures > 0 {
		interval = min(firstRetry<<min(s.failures-1, 10), maxRetry)
	}
	// When a preview is gone, its pull request may have been reopened in the meantime.
	if s.hasWebhook(project) || !slices.Equal(previews, s.previews) {
		interval = 0
	}
	return s.began.Add(max(interval, minInterval, s.notBefore.Sub(s.began)))
}

// hasWebhook reports whether a webhook has come since the last comparison began.
func (s *schedule) hasWebhook(project *projectpb.Project) bool {
	return project.GetSource().GetAsked() != s.project.GetSource().GetAsked()
}

func (s *schedule) begin(project *projectpb.Project, previews []string) {
	s.busy.Store(true)
	s.began = time.Now()
	if s.hasWebhook(project) {
		s.webhook = s.began
	}
	if project.GetVersion() != s.project.GetVersion() {
		s.memory = &memory{unknownAt: map[uint64]time.Time{}}
	}
	s.project = project
	s.previews = previews
}

func (s *schedule) end(err error) {
	s.failures++
	if err == nil {
		s.failures = 0
	}
	s.notBefore = time.Now().Add(githost.RetryAfter(err))
	s.busy.Store(false)
}
