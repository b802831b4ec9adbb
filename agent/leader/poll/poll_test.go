package poll_test

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/agent/leader/poll"
	"waypoint/api/commandpb"
	"waypoint/api/gitpb"
	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/git/gittest"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

const patience = 30 * time.Second

// bench is a state with a repository.
type bench struct {
	*rpctest.Fixture
	*testing.T
	repo     *gittest.Repository
	url      string
	requests atomic.Int64
	seen     func(request int64) // called before each answer; nil: not
	again    []time.Duration
}

func newBench(t *testing.T) *bench {
	b := &bench{Fixture: rpctest.New(t), T: t, repo: gittest.New(t)}
	b.url = b.repo.HTTP("user", "secret", func(*http.Request) {
		if n := b.requests.Add(1); b.seen != nil {
			b.seen(n)
		}
	})
	return b
}

// lead runs the task until the returned function or the test's end.
func (b *bench) lead() (stop func()) {
	task := poll.New(poll.Config{Store: b.Store, Open: b.Keyring.Open, Logger: b.Logger, MinInterval: 10 * time.Millisecond, Again: b.again})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := task.Run(ctx, b.Leader()); !errors.Is(err, context.Canceled) {
			b.Errorf("run: %v", err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	b.Cleanup(stop)
	return stop
}

// apply gives a project the repository; its workspaces follow the refs.
func (b *bench) apply(project, password string, interval time.Duration, refs map[string]string) {
	b.Helper()
	secret, err := proto.Marshal(&gitpb.Credentials{Password: password})
	must.NoError(b, err)
	sealed, err := b.Keyring.Seal(secret, state.SourceAAD(project), ids.New())
	must.NoError(b, err)
	source := &gitpb.Source{Url: b.url, Path: "a", Username: "user", Sealed: sealed}
	if interval > 0 {
		source.Poll = durationpb.New(interval)
	}
	for workspace, ref := range refs {
		source.Branches = append(source.Branches, &gitpb.Branch{Workspace: workspace, Ref: ref})
	}
	b.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: project, Apps: []string{"web"}, Source: source}})
}

func (b *bench) jobs() []*jobpb.Job { return b.Store.Read().Jobs(state.JobFilter{}) }

func (b *bench) source(project string) *gitpb.Source {
	return b.Store.Read().Project(project).GetSource()
}

func TestNewCommitsAreDeployedOnce(t *testing.T) {
	b := newBench(t)
	first := b.repo.Commit(map[string]string{"a/x": "1"})
	b.repo.Git("branch", "beta")
	b.apply("shop", "secret", 20*time.Millisecond, map[string]string{"default": "", "staging": "beta"})
	stop := b.lead()
	wait.For(t, patience, "a job for each workspace", func() bool { return len(b.jobs()) == 2 })
	for _, job := range b.jobs() {
		spec := job.GetSpec()
		if spec.GetOperation() != jobpb.Operation_OPERATION_UP || spec.GetSource().GetCommit() != first || spec.GetSource().GetPath() != "a" || spec.GetSource().GetUrl() != b.url {
			t.Errorf("job %v", job)
		}
	}
	stop()
	before := b.requests.Load()
	b.lead() // as after a change of leader
	wait.For(t, patience, "further polls", func() bool { return b.requests.Load() > before+3 })
	if n := len(b.jobs()); n != 2 {
		t.Errorf("%d jobs after a change of leader", n)
	}
	second := b.repo.Commit(map[string]string{"a/x": "2"})
	wait.For(t, patience, "a job for the new commit", func() bool { return len(b.jobs()) == 3 })
	if spec := b.jobs()[0].GetSpec(); spec.GetWorkspace() != "default" || spec.GetSource().GetCommit() != second {
		t.Errorf("the newest job is %v", spec)
	}
	canceled := 0
	for _, job := range b.jobs() {
		if job.GetState() == jobpb.State_STATE_CANCELED {
			canceled++
		}
	}
	if canceled != 1 {
		t.Errorf("%d jobs are superseded, want the one for the first commit", canceled)
	}
}

func TestProjectsShareThePollsOfTheirRepository(t *testing.T) {
	b := newBench(t)
	b.repo.Commit(nil)
	b.apply("a", "wrong", time.Hour, map[string]string{"default": "main"}) // the other one's password is used
	b.apply("b", "secret", time.Hour, map[string]string{"default": "main"})
	b.apply("c", "secret", 0, map[string]string{"default": "main"})
	b.lead()
	wait.For(t, patience, "a job for each project that is polled", func() bool { return len(b.jobs()) == 2 })
	if n := b.requests.Load(); n != 2 {
		t.Errorf("%d requests, want one with each password", n)
	}
	b.Do(&commandpb.Command_SourceAsk{SourceAsk: &commandpb.SourceAsk{Project: "c"}})
	wait.For(t, patience, "the poll that was asked for", func() bool { return b.source("c").GetAnswered() == 1 })
	if len(b.jobs()) != 3 {
		t.Errorf("%d jobs", len(b.jobs()))
	}
}

// GitHub sends its webhook before it shows the new commit to everybody.
func TestCommitThatShowsLaterIsDeployed(t *testing.T) {
	for name, changeLeader := range map[string]bool{"same leader": false, "next leader": true} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.repo.Commit(nil)
			var late string
			last := int64(2)
			if changeLeader {
				last++
			}
			b.seen = func(request int64) {
				if request == last {
					late = b.repo.Commit(nil)
				}
			}
			b.apply("shop", "secret", 0, map[string]string{"default": "main"})
			b.Do(&commandpb.Command_SourceAsk{SourceAsk: &commandpb.SourceAsk{Project: "shop"}})
			if changeLeader {
				b.again = []time.Duration{}
				stop := b.lead()
				wait.For(t, patience, "the first answer", func() bool { return b.source("shop").GetAnswered() == 1 })
				stop()
			}
			b.again = []time.Duration{20 * time.Millisecond}
			b.lead()
			wait.For(t, patience, "a job for the late commit", func() bool { return len(b.jobs()) == 2 })
			if got := b.jobs()[0].GetSpec().GetSource().GetCommit(); got != late || b.requests.Load() != last {
				t.Errorf("commit %s after %d requests, want %s after %d", got, b.requests.Load(), late, last)
			}
		})
	}
}

func TestFailuresAreRecordedAndRetriedLessOften(t *testing.T) {
	b := newBench(t)
	b.repo.Commit(nil)
	b.apply("shop", "wrong", 10*time.Millisecond, map[string]string{"default": "main"})
	b.lead()
	wait.For(t, patience, "the problem", func() bool { return b.source("shop").GetProblem() != "" })
	if s := b.source("shop"); s.GetProblemSince() == nil || b.requests.Load() != 1 {
		t.Errorf("%d requests, source %v", b.requests.Load(), s)
	}
	b.apply("shop", "secret", time.Hour, map[string]string{"default": "main"})
	wait.For(t, patience, "a poll with the new password", func() bool { return len(b.jobs()) == 1 })
	if s := b.source("shop"); s.GetProblem() != "" {
		t.Errorf("the problem is left: %s", s.GetProblem())
	}
}

func TestMissingBranchIsAProblem(t *testing.T) {
	b := newBench(t)
	b.repo.Commit(nil)
	b.apply("shop", "secret", 10*time.Millisecond, map[string]string{"default": "later", "prod": "main"})
	b.lead()
	wait.For(t, patience, "the problem", func() bool { return b.source("shop").GetProblem() != "" })
	if len(b.jobs()) != 1 {
		t.Errorf("%d jobs, want that of the other branch", len(b.jobs()))
	}
	b.repo.Git("branch", "later")
	wait.For(t, patience, "the branch", func() bool { return len(b.jobs()) == 2 && b.source("shop").GetProblem() == "" })
}
