package runner_test

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/jobpb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// In these tests every step of a job fails once: the first step, then the second one, and so on.

var errCut = errors.New("the step was cut")

// failure is a way in which a step fails.
type failure struct {
	ofRead      bool // the step is one that only reads; otherwise it is one that changes something
	afterEffect bool // the step fails although it has done its work
	isFatal     bool // all further steps of the job fail too, as if its runner had died
}

// usualFailures leaves the other kinds to the long tests.
func usualFailures() []failure { return []failure{{}, {afterEffect: true, isFatal: true}} }

// cut lets one step of a job fail.
type cut struct {
	failure
	at  int // the number of that step, from 1
	job string

	mu    sync.Mutex
	steps int
	name  string // of the step that has failed
}

func isRead(step string) bool {
	startsWith := func(verb string) bool { return strings.HasPrefix(path.Base(step), verb) }
	return slices.ContainsFunc([]string{"Get", "List", "Status"}, startsWith)
}

func (c *cut) step(name string, effect func() error) error {
	c.mu.Lock()
	isOver := c.name != ""
	if isRead(name) == c.ofRead {
		c.steps++
	}
	isHit := !isOver && c.steps == c.at
	if isHit {
		c.name = name
	}
	c.mu.Unlock()
	switch {
	case isHit && c.afterEffect:
		return errors.Join(effect(), errCut)
	case isHit, isOver && c.isFatal:
		return errCut
	}
	return effect()
}

// failed returns the name of the step that has failed, or "".
func (c *cut) failed() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// eachCut calls test for each failure of each step of a job, until the job has no such step.
func eachCut(t *testing.T, failures []failure, test func(*journal, *cut)) {
	for _, f := range failures {
		t.Run(fmt.Sprintf("%+v", f), func(t *testing.T) {
			t.Parallel()
			j := newJournal(t, time.Minute)
			c := &cut{failure: f, at: 1}
			test(j, c)
			for c.failed() != "" {
				c = &cut{failure: f, at: c.at + 1}
				test(j, c)
			}
			t.Logf("the job has %d steps", c.steps)
			if c.steps < 5 || j.job(c.job).GetState() != jobpb.State_STATE_SUCCEEDED {
				t.Errorf("without a cut, the job is %v", j.job(c.job))
			}
		})
	}
}

func (j *journal) setCut(c *cut) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.cut = c
}

// runCut runs a job with a cut, and then the jobs that the cluster queues to clean up after it.
func (j *journal) runCut(spec *jobpb.Spec, c *cut) *jobpb.Job {
	j.Helper()
	c.job = ids.New()
	j.setCut(c)
	defer j.setCut(nil)
	_, err := j.users.Submit(j.Context(), &jobpb.SubmitRequest{Id: c.job, Spec: spec})
	must.NoError(j, err)
	wait.For(j.T, timeout, "the cut", func() bool { return c.failed() != "" || j.job(c.job).GetEndedAt() != nil })
	if c.isFatal {
		// The job would otherwise use up its time limits. The call fails if the job has ended.
		_, _ = j.users.Cancel(j.Context(), &jobpb.CancelRequest{Id: c.job})
	}
	open := state.JobFilter{States: []jobpb.State{jobpb.State_STATE_QUEUED, jobpb.State_STATE_RUNNING}}
	wait.For(j.T, timeout, "all jobs to end", func() bool { return len(j.Store.Read().Jobs(open)) == 0 })
	return j.job(c.job)
}

// running returns the versions that the platform runs.
func (j *journal) running() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.DeleteFunc(slices.Sorted(maps.Keys(j.runs)), func(version string) bool { return !j.runs[version] })
}

// versions returns the versions that serve, and the other ones that are not destroyed.
func (j *journal) versions() (serving, others []string) {
	tx := j.Store.Read()
	for _, d := range j.deployments() {
		version := versionName(d.GetApp(), d.GetSequence())
		if tx.ServingDeployment(d.GetApp()).GetId() == d.GetId() {
			serving = append(serving, version)
		} else {
			others = append(others, version)
		}
	}
	slices.Sort(serving)
	return serving, others
}

func (j *journal) upSpec() *jobpb.Spec {
	spec := j.spec(jobpb.Operation_OPERATION_UP)
	spec.App = ""
	spec.PruneRetain = 1
	return spec
}

func TestAnAtomicUpdateIsWholeWhereverItIsCut(t *testing.T) {
	t.Parallel()
	cutUpdates(t, usualFailures())
}

// retainedVersions is how many versions that do not serve an update keeps: at most one of each app.
const retainedVersions = 3

// cutUpdates repeats an atomic update, with another cut each time.
func cutUpdates(t *testing.T, failures []failure) {
	eachCut(t, failures, func(j *journal, c *cut) {
		before, retained := j.versions()
		job := j.runCut(j.upSpec(), c)
		serving, others := j.versions()
		isOld := slices.Equal(serving, before)
		// A job that cannot tell whether db has changed deploys it too.
		isNew := len(serving) == 3 && serving[1] != before[1] && serving[2] != before[2]
		isLeftOver := func(version string) bool {
			return !slices.Contains(before, version) && !slices.Contains(retained, version)
		}
		var fault string
		switch {
		case j.held() != nil:
			fault = "the workspace stays held"
		case !isOld && !isNew:
			fault = "the update is half done"
		case !slices.Equal(j.running(), serving):
			fault = fmt.Sprint("the platform runs ", j.running())
		case slices.ContainsFunc(others, isLeftOver):
			fault = fmt.Sprint("one of these versions is left over: ", others)
		case job.GetState() == jobpb.State_STATE_SUCCEEDED && isOld, strings.Contains(job.GetError(), "as before") && isNew:
			fault = "the job misreports its outcome"
		}
		if fault != "" {
			j.Fatalf("after a cut at step %d, %s, %s: %v has become %v; error: %s", c.at, c.failed(), fault, before, serving, job.GetError())
		}
		if len(others) > retainedVersions { // The cut has hit the pruning after the commit.
			j.ended(j.submit(j.upSpec()), jobpb.State_STATE_SUCCEEDED)
		}
		if _, others := j.versions(); len(others) > retainedVersions {
			j.Fatalf("after a cut at step %d, %s, and a repetition, these versions are left: %v", c.at, c.failed(), others)
		}
	})
}

func TestADestroyEndsWhereverItIsCut(t *testing.T) { cutDestroys(t, usualFailures()) }

// cutDestroys makes a workspace and destroys it, with another cut each time.
func cutDestroys(t *testing.T, failures []failure) {
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	t.Setenv("DOCKER_HOST", "unix://"+filepath.Join(t.TempDir(), "no-engine"))
	destroy := func() *jobpb.Spec {
		return &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY, Project: "shop", Workspace: "staging"}
	}
	eachCut(t, failures, func(j *journal, c *cut) {
		production, _ := j.versions()
		j.configure("web", "staging", "MODE")
		up := j.upSpec()
		up.Workspace = "staging"
		j.ended(j.submit(up), jobpb.State_STATE_SUCCEEDED)
		exists := func() bool { return proto.Size(j.Store.Read().WorkspaceContents("shop", "staging")) > 0 }
		if j.runCut(destroy(), c).GetState() != jobpb.State_STATE_SUCCEEDED && exists() {
			j.ended(j.submit(destroy()), jobpb.State_STATE_SUCCEEDED)
		}
		serving, others := j.versions()
		if !slices.Equal(j.running(), production) || !slices.Equal(serving, production) || len(others) > 0 {
			j.Fatalf("after a cut at step %d, %s, the platform runs %v, and the records are %v and %v", c.at, c.failed(), j.running(), serving, others)
		}
		if exists() {
			j.Fatalf("after a cut at step %d, %s, the workspace still exists", c.at, c.failed())
		}
	})
}
