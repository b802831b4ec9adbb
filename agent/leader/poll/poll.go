// Package poll looks for new commits in the repositories of projects, as a task of the leader, and
// queues jobs that deploy them. Projects with the same repository share its polls.
//
// It must not know how commands reach the cluster. Which commits were deployed is in the state; only the
// times of the next polls are in its memory: a new leader polls all repositories at once.
package poll

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/git/remote"
	"waypoint/internal/task"
)

// Config configures the task.
type Config struct {
	Store *state.Store
	// Open opens sealed credentials.
	Open   func(envelope, aad []byte) ([]byte, error)
	Logger hclog.Logger
	Client remote.Client

	// MinInterval is the shortest time between two polls of a repository, even if webhooks ask for more.
	// The default is 2 s.
	MinInterval time.Duration
	// Again lists the delays after a webhook at which the repository is polled again, because hosts such as
	// GitHub may show the new commit only after they have sent the webhook. The default is 5 s, 15 s and 1 min.
	Again []time.Duration
}

const (
	maxPolls    = 8 // polls at a time
	pollTimeout = 30 * time.Second
	// After a failure, a repository is polled again after firstRetry. The pause doubles with each
	// further failure, up to maxRetry.
	firstRetry = 10 * time.Second
	maxRetry   = time.Hour
	// idleInterval is the time between two polls of a repository unless a project asks for a shorter interval.
	idleInterval = time.Hour
)

// Poll is the task. Every node has one, and the leader runs it.
type Poll struct{ cfg Config }

// New returns the task of one node.
func New(cfg Config) *Poll {
	cfg.MinInterval = cmp.Or(cfg.MinInterval, 2*time.Second)
	if cfg.Again == nil {
		cfg.Again = []time.Duration{5 * time.Second, 15 * time.Second, time.Minute}
	}
	return &Poll{cfg: cfg}
}

// repository is what the poller knows of one URL.
type repository struct {
	versions string    // the versions of its projects; a changed project may have corrected the credentials
	polled   time.Time // when the last poll began; zero before the first poll
	asked    time.Time // when the last poll began that a webhook had asked for
	failures int       // failed polls since the last successful poll
	busy     bool      // a poll is running
}

// poller is the task during one term of the leader.
type poller struct {
	*Poll
	term  leader.Term
	ended chan struct{} // receives a value when a poll has ended
	polls sync.WaitGroup

	mu    sync.Mutex
	repos map[string]*repository // by URL
}

// Run works as the leader until ctx ends.
func (p *Poll) Run(ctx context.Context, term leader.Term) error {
	polling := &poller{Poll: p, term: term, ended: make(chan struct{}, 1), repos: map[string]*repository{}}
	defer polling.polls.Wait()
	for {
		watch := state.NewWatchSet()
		watch.Also(polling.ended)
		projects := p.cfg.Store.Read().Watch(watch).Projects()
		wait := polling.begin(ctx, byURL(projects), time.Now())
		watch.WaitTimeout(ctx, wait)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// byURL returns the projects whose repositories are polled, by the repository's URL.
func byURL(projects []*projectpb.Project) map[string][]*projectpb.Project {
	all := map[string][]*projectpb.Project{}
	for _, project := range projects {
		source := project.GetSource()
		if source.IsPolled() {
			all[source.GetUrl()] = append(all[source.GetUrl()], project)
		}
	}
	return all
}

// begin starts the polls that are due, and returns the time until the next poll is due.
func (p *poller) begin(ctx context.Context, all map[string][]*projectpb.Project, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	busy := 0
	for url, repo := range p.repos {
		if repo.busy {
			busy++
		} else if all[url] == nil {
			delete(p.repos, url)
		}
	}
	next := idleInterval
	for _, url := range slices.Sorted(maps.Keys(all)) {
		projects := all[url]
		versions := versionsOf(projects)
		repo := p.repos[url]
		if repo == nil || (!repo.busy && repo.versions != versions) {
			repo = &repository{versions: versions}
			p.repos[url] = repo
		}
		wait := repo.polled.Add(p.interval(repo, projects)).Sub(now)
		switch {
		case repo.busy: // The end of its poll wakes the loop.
		case wait > 0:
			next = min(next, wait)
		case busy == maxPolls: // The end of any poll wakes the loop.
		default:
			busy++
			repo.start(projects, now)
			p.polls.Go(func() { p.poll(ctx, repo, projects) })
		}
	}
	return next
}

// start notes that a poll begins. The first poll of a term counts as asked for if a project has ever had a
// webhook: the previous leader may have answered the webhook before the host showed the new commit.
func (r *repository) start(projects []*projectpb.Project, now time.Time) {
	first := r.polled.IsZero()
	for _, project := range projects {
		source := project.GetSource()
		if isAsked(source) || (first && source.GetAsked() > 0) {
			r.asked = now
		}
	}
	r.busy = true
	r.polled = now
}

func versionsOf(projects []*projectpb.Project) string {
	var b strings.Builder
	for _, p := range projects {
		fmt.Fprintf(&b, "%s %d\n", p.GetName(), p.GetVersion())
	}
	return b.String()
}

// interval returns the time between two polls of a repository.
func (p *poller) interval(repo *repository, projects []*projectpb.Project) time.Duration {
	interval := idleInterval
	for _, project := range projects {
		source := project.GetSource()
		if source.GetPoll() != nil {
			interval = min(interval, source.GetPoll().AsDuration())
		}
		if isAsked(source) {
			interval = 0
		}
	}
	for _, delay := range p.cfg.Again {
		if after := repo.asked.Add(delay).Sub(repo.polled); after > 0 {
			interval = min(interval, after)
		}
	}
	if repo.failures > 0 {
		retry := firstRetry << min(repo.failures-1, 10)
		interval = max(interval, min(retry, maxRetry))
	}
	return max(interval, p.cfg.MinInterval)
}

// isAsked reports whether a webhook has asked for a poll that has not been made yet.
func isAsked(s *gitpb.Source) bool { return s.GetAsked() > s.GetAnswered() }

// poll asks a repository once, and records the result for each of its projects.
func (p *poller) poll(ctx context.Context, repo *repository, projects []*projectpb.Project) {
	refs, listErr := p.list(ctx, projects)
	for _, project := range projects {
		report := newReport(project, refs, listErr)
		if report == nil {
			continue
		}
		kind := &commandpb.Command_SourceReport{SourceReport: &commandpb.SourceReport{Report: report}}
		_, err := p.term.Apply(ctx, &commandpb.Command{Kind: kind})
		if err != nil && ctx.Err() == nil {
			p.cfg.Logger.Warn("cannot record what a repository has", "project", project.GetName(), "error", err)
		}
	}
	p.mu.Lock()
	repo.busy = false
	if listErr != nil {
		repo.failures++
	} else {
		repo.failures = 0
	}
	p.mu.Unlock()
	task.Wake(p.ended)
}

// list asks the repository for the branches of all its projects. It uses the credentials of the first
// project, and tries those of the next project only if the server rejects them.
func (p *poller) list(ctx context.Context, projects []*projectpb.Project) (refs remote.Refs, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	url, err := remote.ParseURL(projects[0].GetSource().GetUrl())
	if err != nil {
		return nil, err
	}
	var wanted []string
	for _, project := range projects {
		for _, branch := range project.GetSource().GetBranches() {
			wanted = append(wanted, branch.GetRef())
		}
	}
	slices.Sort(wanted)
	wanted = slices.Compact(wanted)
	tried := map[string]bool{}
	for _, project := range projects {
		credentials, openErr := Credentials(project, p.cfg.Open)
		key := credentials.Username + "\n" + credentials.Password + "\n" + credentials.Key
		if openErr != nil {
			err = openErr
		} else if !tried[key] {
			tried[key] = true
			refs, err = p.cfg.Client.List(ctx, url, credentials, wanted)
		}
		if err == nil || !errs.Is(err, errs.Unauthenticated) {
			return refs, err
		}
	}
	return nil, err
}
