package runner_test

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/rpc/rpctest"
	"waypoint/rpc/session/attach"
	"waypoint/rpc/session/runner"
	"waypoint/test/must"
	"waypoint/test/sessiontest"
)

const patience = 20 * time.Second

// fixture is a registry with a real state; the test sends the leader's commands.
type fixture struct {
	*rpctest.Fixture
	*testing.T
	runners *runner.Registry
	token   string      // id
	offline atomic.Bool // commands fail
}

func newFixture(t *testing.T) *fixture {
	b := &fixture{Fixture: rpctest.New(t), T: t}
	row, _ := b.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "r")
	b.token = row.GetId()
	b.OnApply(func(cmd *commandpb.Command) error {
		if b.offline.Load() && cmd.GetTerm() == 0 {
			return errs.New(errs.Unavailable, "no quorum")
		}
		return nil
	})
	b.runners = runner.New(runner.Config{
		Node: attach.Node{
			ID: b.NodeID, BootID: b.BootID, Store: b.Store, Applier: b.Fixture, Servers: b.Servers, OtherServers: b.Servers,
		},
		RenewLeases: b.renew, Seal: b.Keyring.Seal,
	})
	b.background(func(ctx context.Context) { _ = b.runners.Run(ctx) })
	return b
}

// renew is the leader's answer: none if it does not have one of the attempts yet.
func (b *fixture) renew(_ context.Context, renewals []*nodepb.Renewal) ([]bool, error) {
	for _, renewal := range renewals {
		if b.Store.Read().Job(renewal.GetFence().GetJobId()).GetAttempt() < renewal.GetFence().GetAttempt() {
			return nil, nil
		}
	}
	return make([]bool, len(renewals)), nil
}

func (b *fixture) background(fn func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { fn(ctx) })
	stop = func() { cancel(); wg.Wait() }
	b.Cleanup(stop)
	return stop
}

// testRunner is the runner's side of a stream, in memory.
type testRunner struct {
	*fixture
	ctx        context.Context
	up         chan *runnerpb.Up
	down       chan *runnerpb.Down
	result     chan error
	disconnect func()
}

func (e *testRunner) Send(d *runnerpb.Down) error {
	select {
	case e.down <- d:
		return nil
	case <-e.ctx.Done():
		return e.ctx.Err()
	}
}

func (e *testRunner) Recv() (*runnerpb.Up, error) {
	select {
	case up := <-e.up:
		return up, nil
	case <-e.ctx.Done():
		return nil, io.EOF
	}
}

// connect opens a stream and says hello.
func (b *fixture) connect(hello *runnerpb.Hello, token string) *testRunner {
	e := &testRunner{
		fixture: b, up: make(chan *runnerpb.Up, 100), down: make(chan *runnerpb.Down, 100), result: make(chan error, 1),
	}
	ready := make(chan struct{})
	e.disconnect = b.background(func(ctx context.Context) {
		ctx, end := context.WithCancelCause(ctx)
		defer end(nil)
		e.ctx = ctx
		close(ready)
		e.result <- b.runners.Attach(ctx, end, e, runner.Caller{TokenID: token})
	})
	<-ready
	e.up <- &runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: hello}}
	return e
}

// welcomed connects a new runner and reads the node's welcome.
func (b *fixture) welcomed() (id string, e *testRunner) {
	b.Helper()
	id = ids.New()
	e = b.connect(helloOf(id, 1), b.token)
	e.next()
	return id, e
}

// output waits for the first output of an attempt.
func (b *fixture) output(f *deploymentpb.Fence) (text string) {
	b.Helper()
	wait.For(b.T, patience, "the output", func() bool {
		_ = b.runners.JobOutput(context.Background(), f, 0, func(out *nodepb.JobOutputResponse) error {
			text = string(out.GetData())
			return io.EOF
		})
		return text != ""
	})
	return text
}

func (e *testRunner) next() *runnerpb.Down {
	e.Helper()
	select {
	case d := <-e.down:
		return d
	case err := <-e.result:
		e.Fatalf("the stream has ended: %v", err)
	case <-time.After(wait.Scaled(patience)):
		e.Fatal("no message from the node")
	}
	return nil
}

func (e *testRunner) ended() error {
	e.Helper()
	select {
	case err := <-e.result:
		return err
	case <-time.After(wait.Scaled(patience)):
		e.Fatal("the stream does not end")
		return nil
	}
}

func helloOf(id string, generation uint64, works ...*deploymentpb.Fence) *runnerpb.Hello {
	h := &runnerpb.Hello{Runner: &runnerpb.Runner{Id: id, Name: "r", Slots: 2, Generation: generation}}
	for _, f := range works {
		h.Work = append(h.Work, &runnerpb.Work{Fence: f})
	}
	return h
}

// job submits a job and, as the leader, assigns it to a runner.
func (b *fixture) job(runnerID string) *deploymentpb.Fence {
	b.Helper()
	id := ids.New()
	b.Do(&commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{
		Id: id, Spec: &jobpb.Spec{Operation: jobpb.Operation_OPERATION_NOOP},
	}})
	return b.assign(id, runnerID)
}

func (b *fixture) assign(id, runnerID string) *deploymentpb.Fence {
	b.Helper()
	var result *commandpb.Result
	wait.For(b.T, patience, "the runner to be recorded as attached", func() bool {
		var err error
		result, err = b.Apply(context.Background(), &commandpb.Command{
			Term: 1, Kind: &commandpb.Command_JobAssign{JobAssign: &commandpb.JobAssign{Id: id, RunnerId: runnerID}},
		})
		return err == nil
	})
	return &deploymentpb.Fence{JobId: id, Attempt: uint32(result.GetVersion())}
}

func (b *fixture) expire(f *deploymentpb.Fence) {
	b.Helper()
	b.lead(&commandpb.Command{Kind: &commandpb.Command_JobExpire{JobExpire: &commandpb.JobExpire{Fence: f}}})
}

func (b *fixture) lead(cmd *commandpb.Command) *commandpb.Result {
	b.Helper()
	cmd.Term = 1
	result, err := b.Apply(context.Background(), cmd)
	must.NoError(b, err)
	return result
}

func finishOf(f *deploymentpb.Fence) *runnerpb.Up {
	return &runnerpb.Up{Kind: &runnerpb.Up_Finish{Finish: &runnerpb.Finish{Fence: f, State: jobpb.State_STATE_SUCCEEDED}}}
}

func outputOf(f *deploymentpb.Fence, text string) *runnerpb.Up {
	return &runnerpb.Up{Kind: &runnerpb.Up_Output{Output: &runnerpb.Output{Fence: f, Data: []byte(text)}}}
}

func TestRunnerIsWelcomedWithoutAQuorumAndRecordedLater(t *testing.T) {
	b := newFixture(t)
	b.offline.Store(true)
	id := ids.New()
	if e := b.connect(helloOf(id, 1), b.token); e.next().GetWelcome() == nil {
		t.Fatal("no welcome")
	}
	if b.Store.Read().Runner(id) != nil {
		t.Error("the row is there without a quorum")
	}
	b.offline.Store(false)
	wait.For(t, patience, "the row", func() bool { return b.Store.Read().Runner(id) != nil })
}

func TestJobsAreAssignedOncePerStream(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	one := b.job(id)
	if got := e.next().GetAssign().GetJob(); got.GetId() != one.GetJobId() || got.GetAttempt() != 1 {
		t.Fatalf("assigned %v", got)
	}
	two := b.job(id)
	if got := e.next().GetAssign().GetJob().GetId(); got != two.GetJobId() {
		t.Fatalf("assigned %v", got)
	}
	e.disconnect()
	e = b.connect(helloOf(id, 2, two), b.token)
	if resume := e.next().GetWelcome().GetResume(); len(resume) != 1 || resume[0].GetFence().GetJobId() != two.GetJobId() {
		t.Errorf("resume is %v", resume)
	}
	if got := e.next().GetAssign().GetJob().GetId(); got != one.GetJobId() {
		t.Errorf("assigned %v, the runner has lost the first", got)
	}
}

func TestFinishIsRecordedAndAnswered(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	f := b.job(id)
	e.next()
	e.up <- finishOf(f)
	if got := e.next().GetFinished(); got.GetFence().GetJobId() != f.GetJobId() || got.GetError() != "" {
		t.Errorf("answer is %v", got)
	}
	if got := b.Store.Read().Job(f.GetJobId()).GetState(); got != jobpb.State_STATE_SUCCEEDED {
		t.Errorf("job is %s", got)
	}
	e.disconnect()
	// The answer was lost: the runner repeats the message on its next stream.
	e = b.connect(helloOf(id, 2, f), b.token)
	e.next()
	e.up <- finishOf(f)
	for d := e.next(); d.GetFinished() == nil; d = e.next() {
		if d.GetCancel() == nil {
			t.Errorf("unexpected %v", d)
		}
	}
}

func TestStaleAttemptIsCanceled(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	f := b.job(id)
	e.next()
	b.expire(f)
	if got := e.next().GetCancel(); got.GetFence().GetJobId() != f.GetJobId() || got.GetFence().GetAttempt() != 1 {
		t.Errorf("cancel is %v", got)
	}
	e.up <- finishOf(f)
	if got := e.next().GetFinished(); got.GetError() == "" {
		t.Errorf("the end of a stale attempt is answered by %v", got)
	}
	again := b.assign(f.GetJobId(), id)
	if got := e.next().GetAssign().GetJob().GetAttempt(); got != again.GetAttempt() {
		t.Errorf("assigned attempt %d", got)
	}
}

func TestNodeThatLagsDoesNotCancelNewAttempts(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	f := b.job(id)
	e.disconnect()
	// For a node that lags, the runner attaches with a later attempt.
	ahead := &deploymentpb.Fence{JobId: f.GetJobId(), Attempt: 2}
	e = b.connect(helloOf(id, 2, ahead), b.token)
	if e.next().GetWelcome() == nil {
		t.Fatal("no welcome")
	}
	e.up <- outputOf(ahead, "early")
	if got := e.next().GetAssign().GetJob().GetAttempt(); got != 1 {
		t.Errorf("assigned attempt %d", got)
	}
	b.expire(f)
	if got := e.next().GetCancel().GetFence().GetAttempt(); got != 1 {
		t.Errorf("attempt %d is canceled", got)
	}
	b.assign(f.GetJobId(), id)
	if text := b.output(ahead); text != "early" {
		t.Errorf("output is %q", text)
	}
}

func TestRunnersCannotChangeEachOthersJobs(t *testing.T) {
	b := newFixture(t)
	honest, dishonest := ids.New(), ids.New()
	e := b.connect(helloOf(honest, 1), b.token)
	e.next()
	f := b.job(honest)
	e.next()
	e.up <- outputOf(f, "true")
	l := b.connect(helloOf(dishonest, 1, f), b.token)
	l.next()
	l.up <- outputOf(f, "false, and longer")
	l.up <- finishOf(f)
	if d := l.next(); d.GetCancel() == nil && d.GetFinished().GetError() == "" {
		t.Errorf("the dishonest runner got %v", d)
	}
	if got := b.Store.Read().Job(f.GetJobId()).GetState(); got != jobpb.State_STATE_RUNNING {
		t.Errorf("job is %s", got)
	}
	if text := b.output(f); text != "true" {
		t.Errorf("output is %q", text)
	}
	row, _ := b.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "thief")
	if err := b.connect(helloOf(honest, 2), row.GetId()).ended(); !errs.Is(err, errs.PermissionDenied) {
		t.Errorf("a runner under another token: %v", err)
	}
}

func TestWrongRenewalDoesNotDelayOthers(t *testing.T) {
	b := newFixture(t)
	honest, e := b.welcomed()
	dishonest, l := b.welcomed()
	f := b.job(honest)
	e.next()
	renewalOf := func(fences ...*deploymentpb.Fence) *runnerpb.Up {
		return &runnerpb.Up{Kind: &runnerpb.Up_Renew{Renew: &runnerpb.Renew{Id: 1, Fences: fences}}}
	}
	own := b.job(dishonest)
	l.next()
	l.up <- renewalOf(&deploymentpb.Fence{JobId: own.GetJobId(), Attempt: 99}, &deploymentpb.Fence{JobId: "none", Attempt: 1}, own)
	if got := l.next().GetRenewed().GetRefused(); len(got) != 1 || !proto.Equal(got[0], own) {
		t.Errorf("the dishonest runner gets answers about %v", got)
	}
	e.up <- renewalOf(f)
	if got := e.next().GetRenewed().GetRefused(); len(got) != 1 || !proto.Equal(got[0], f) {
		t.Errorf("the honest runner gets answers about %v", got)
	}
}

func TestNewerStreamReplacesTheOlderOne(t *testing.T) {
	b := newFixture(t)
	id, first := b.welcomed()
	second := b.connect(helloOf(id, 2), b.token)
	second.next()
	if err := first.ended(); !errs.Is(err, errs.StaleAttempt) {
		t.Errorf("the older stream ends with %v", err)
	}
	if err := b.connect(helloOf(id, 1), b.token).ended(); !errs.Is(err, errs.StaleAttempt) {
		t.Errorf("a late stream ends with %v", err)
	}
	wait.For(t, patience, "the newer row", func() bool { return b.Store.Read().Runner(id).GetGeneration() == 2 })
	second.up <- &runnerpb.Up{Kind: &runnerpb.Up_Goodbye{Goodbye: &runnerpb.Goodbye{}}}
	if err := second.ended(); err != nil {
		t.Errorf("goodbye ends the stream with %v", err)
	}
	wait.For(t, patience, "the row to be removed", func() bool { return b.Store.Read().Runner(id) == nil })
}

func TestLostRunnerIsDetached(t *testing.T) {
	b := newFixture(t)
	id, e := b.welcomed()
	wait.For(t, patience, "the row", func() bool { return b.Store.Read().Runner(id) != nil })
	e.disconnect()
	wait.For(t, patience, "the row to be detached", func() bool {
		return b.Store.Read().Runner(id).GetState() == runnerpb.State_STATE_DETACHED
	})
}

func TestMalformedHelloIsRefused(t *testing.T) {
	b := newFixture(t)
	for _, hello := range []*runnerpb.Hello{{}, helloOf("x", 1), helloOf(ids.New(), 0)} {
		if err := b.connect(hello, b.token).ended(); !errs.Is(err, errs.Invalid) {
			t.Errorf("%v: %v", hello, err)
		}
	}
}

func TestPanicEndsTheStreamAndNotTheNode(t *testing.T) {
	b := newFixture(t)
	hello := &runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: helloOf(ids.New(), 1)}}
	for _, first := range []*runnerpb.Up{nil, hello} {
		ctx, end := context.WithCancelCause(t.Context())
		err := task.Protect(func() error {
			return b.runners.Attach(ctx, end, &sessiontest.PanicStream[runnerpb.Up, runnerpb.Down]{First: first}, runner.Caller{TokenID: b.token})
		})
		if panicked := (*task.PanicError)(nil); !errors.As(err, &panicked) {
			t.Errorf("the session ended with %v", err)
		}
		if attached := b.runners.Attached(); attached != 0 {
			t.Errorf("%d are attached after it", attached)
		}
	}
}
