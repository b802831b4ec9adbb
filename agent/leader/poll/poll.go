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
)

// Config configures the task.
type Config struct {
	Store *state.Store
	// Open opens sealed credentials.
	Open   func(envelope, aad []byte) ([]byte, error)
	Logger hclog.Logger
	Client remote.Client

	MinInterval time.Duration // between two polls of a repository, also if webhooks ask for more; default: 2 s
	// Again is when a repository is polled again after a webhook, because hosts such as GitHub may
	// show the new commit only after it; default: 5 s, 15 s and 1 min.
	Again []time.Duration
}

const (
	maxPolls    = 8 // at a time
	pollTimeout = 30 * time.Second
	// After a failure, a repository is polled again after firstRetry, and after twice as long with
	// each further one, up to maxRetry.
	firstRetry = 10 * time.Second
	maxRetry   = time.Hour
	idle       = time.Hour // between two polls, unless a project wants more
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

// repository is what one term knows of a URL.
type repository struct {
	versions string    // of its projects: a change may have corrected the URL's credentials
	polled   time.Time // when the last poll began; zero: never
	asked    time.Time // when the last one began that a webhook has asked for
	failures int       // since the last success
	busy     bool
}

// term is the task in one leader's term.
type term struct {
	*Poll
	lead  leader.Term
	ended chan struct{} // has a value after a poll
	polls sync.WaitGroup

	mu    sync.Mutex
	repos map[string]*repository // by URL
}

// Run works as the leader until ctx ends.
func (p *Poll) Run(ctx context.Context, lead leader.Term) error {
	t := &term{Poll: p, lead: lead, ended: make(chan struct{}, 1), repos: map[string]*repository{}}
	defer t.polls.Wait()
	for {
		watch := state.NewWatchSet()
		watch.Also(t.ended)
		wait := t.begin(ctx, byURL(p.cfg.Store.Read().Watch(watch).Projects()), time.Now())
		watch.WaitTimeout(ctx, wait)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// byURL returns the projects for which a repository is polled: those that want it, and those that
// have had a webhook, because the next one may be lost.
func byURL(projects []*projectpb.Project) map[string][]*projectpb.Project {
	all := map[string][]*projectpb.Project{}
	for _, p := range projects {
		if s := p.GetSource(); len(s.GetBranches()) > 0 && (s.GetPoll() != nil || s.GetAsked() > 0) {
			all[s.GetUrl()] = append(all[s.GetUrl()], p)
		}
	}
	return all
}

// begin starts the polls that are due, and returns the time until the next one.
func (t *term) begin(ctx context.Context, all map[string][]*projectpb.Project, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	busy := 0
	for url, r := range t.repos {
		if r.busy {
			busy++
		} else if all[url] == nil {
			delete(t.repos, url)
		}
	}
	next := idle
	for _, url := range slices.Sorted(maps.Keys(all)) {
		r, versions := t.repos[url], versionsOf(all[url])
		if r == nil || !r.busy && r.versions != versions {
			r = &repository{versions: versions}
			t.repos[url] = r
		}
		wait := r.polled.Add(t.interval(r, all[url])).Sub(now)
		switch {
		case r.busy || wait <= 0 && busy == maxPolls: // the end of a poll wakes the loop
		case wait > 0:
			next = min(next, wait)
		default:
			busy++
			r.start(all[url], now)
			t.polls.Go(func() { t.poll(ctx, r, all[url]) })
		}
	}
	return next
}

// start notes that a poll begins. The leader of the term before may have been asked for the first
// one, and not have seen the commit yet.
func (r *repository) start(projects []*projectpb.Project, now time.Time) {
	for _, p := range projects {
		if s := p.GetSource(); isAsked(s) || r.polled.IsZero() && s.GetAsked() > 0 {
			r.asked = now
		}
	}
	r.busy, r.polled = true, now
}

func versionsOf(projects []*projectpb.Project) string {
	var b strings.Builder
	for _, p := range projects {
		fmt.Fprintf(&b, "%s %d\n", p.GetName(), p.GetVersion())
	}
	return b.String()
}

// interval returns the time between two polls of a repository.
func (t *term) interval(r *repository, projects []*projectpb.Project) time.Duration {
	interval := idle
	for _, p := range projects {
		s := p.GetSource()
		if s.GetPoll() != nil {
			interval = min(interval, s.GetPoll().AsDuration())
		}
		if isAsked(s) {
			interval = 0
		}
	}
	for _, delay := range t.cfg.Again {
		if after := r.asked.Add(delay).Sub(r.polled); after > 0 {
			interval = min(interval, after)
		}
	}
	if r.failures > 0 {
		interval = max(interval, min(firstRetry<<min(r.failures-1, 10), maxRetry))
	}
	return max(interval, t.cfg.MinInterval)
}

func isAsked(s *gitpb.Source) bool { return s.GetAsked() > s.GetAnswered() }

// poll asks a repository once, and reports to each of its projects.
func (t *term) poll(ctx context.Context, r *repository, projects []*projectpb.Project) {
	refs, err := t.list(ctx, projects)
	for _, p := range projects {
		if report := newReport(p, refs, err); report != nil {
			_, failure := t.lead.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_SourceReport{SourceReport: &commandpb.SourceReport{Report: report}}})
			if failure != nil && ctx.Err() == nil {
				t.cfg.Logger.Warn("cannot record what a repository has", "project", p.GetName(), "error", failure)
			}
		}
	}
	t.mu.Lock()
	if r.busy = false; err != nil {
		r.failures++
	} else {
		r.failures = 0
	}
	t.mu.Unlock()
	select {
	case t.ended <- struct{}{}:
	default:
	}
}

// list asks for the branches of all projects, with the credentials of one of them: the next ones are
// tried only if the server does not accept those.
func (t *term) list(ctx context.Context, projects []*projectpb.Project) (refs remote.Refs, err error) {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	url, err := remote.ParseURL(projects[0].GetSource().GetUrl())
	if err != nil {
		return nil, err
	}
	var wanted []string
	for _, p := range projects {
		for _, b := range p.GetSource().GetBranches() {
			wanted = append(wanted, b.GetRef())
		}
	}
	slices.Sort(wanted)
	wanted = slices.Compact(wanted)
	tried := map[string]bool{}
	for _, p := range projects {
		credentials, openErr := Credentials(p, t.cfg.Open)
		key := credentials.Username + "\n" + credentials.Password + "\n" + credentials.Key
		if openErr != nil {
			err = openErr
		} else if !tried[key] {
			tried[key] = true
			refs, err = t.cfg.Client.List(ctx, url, credentials, wanted)
		}
		if err == nil || !errs.Is(err, errs.Unauthenticated) {
			return refs, err
		}
	}
	return nil, err
}
