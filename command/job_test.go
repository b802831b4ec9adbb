package command

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/command/cli"
	"waypoint/errs"
	"waypoint/test/clitest"
)

// upJob is a job of "up" in this state with these stages.
func upJob(state jobpb.State, stages ...*jobpb.Stage) *jobpb.Job {
	return &jobpb.Job{Id: idA, State: state, Attempt: 1, Stages: stages,
		Spec:      &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop"},
		CreatedAt: clitest.Ago(5 * time.Second), EndedAt: clitest.Ago(0)}
}

func stage(name string, state jobpb.StageState, message string) *jobpb.Stage {
	s := &jobpb.Stage{Name: name, App: "web", State: state, Message: message, StartedAt: clitest.Ago(3 * time.Second)}
	if state != jobpb.StageState_STAGE_STATE_RUNNING {
		s.EndedAt = clitest.Ago(1800 * time.Millisecond)
	}
	return s
}

const (
	running   = jobpb.StageState_STAGE_STATE_RUNNING
	succeeded = jobpb.StageState_STAGE_STATE_SUCCEEDED
)

// watches sets the streams for successive calls of Watch.
func watches(f *clitest.Cluster, asked chan<- *jobpb.WatchRequest, streams ...[]any) {
	f.Streams[jobs+"Watch"] = scripted(asked, streams)
}

// scripted answers successive calls with the streams. A step is a message, an error that breaks the stream,
// a channel to wait for, or open.
func scripted[Request any](asked chan<- *Request, streams [][]any) func(grpc.ServerStream) error {
	next := 0
	return func(stream grpc.ServerStream) error {
		request := new(Request)
		if err := stream.RecvMsg(request); err != nil {
			return err
		}
		asked <- request
		now := streams[min(next, len(streams)-1)]
		next++
		for _, step := range now {
			switch step := step.(type) {
			case error:
				return step
			case open:
				<-stream.Context().Done()
				return stream.Context().Err()
			case <-chan struct{}:
				select {
				case <-step:
				case <-stream.Context().Done():
					return stream.Context().Err()
				}
			case proto.Message:
				if err := stream.SendMsg(step); err != nil {
					return err
				}
			}
		}
		return nil
	}
}

func successful() []any {
	return []any{
		&jobpb.WatchResponse{Job: &jobpb.Job{Id: idA, State: jobpb.State_STATE_QUEUED, Waiting: "waiting for a free runner"}},
		&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_RUNNING, stage("build", running, ""))},
		&jobpb.WatchResponse{Output: []byte("compil"), OutputOffset: 0, Attempt: 1},
		&jobpb.WatchResponse{Heartbeat: true},
		&jobpb.WatchResponse{Output: []byte("ing\n1 %\r100 %\r\n"), OutputOffset: 6, Attempt: 1},
		&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_SUCCEEDED, stage("build", succeeded, "out/web"), stage("deploy", jobpb.StageState_STAGE_STATE_SKIPPED, ""))},
	}
}

const successfulText = `
waiting for a free runner
    compiling
    100 %

+ build web      1.2s  out/web
- deploy web  skipped
`

func TestJobWatchWithoutTerminalPrintsPlainLines(t *testing.T) {
	w := newTestEnv(t)
	asked := make(chan *jobpb.WatchRequest, 9)
	watches(w.Cluster, asked, successful())
	w.Prints(successfulText, "job", "watch", idA)
}

func TestJobWatchJSONIsOneObjectPerLine(t *testing.T) {
	w := newTestEnv(t)
	asked := make(chan *jobpb.WatchRequest, 9)
	watches(w.Cluster, asked, successful())
	code, stdout, _ := w.Run("job", "watch", idA, "-json")
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if code != 0 || len(lines) != 5 {
		t.Errorf("exit code %d, %d lines", code, len(lines))
	}
	for _, line := range lines {
		if !json.Valid([]byte(line)) || strings.HasPrefix(line, "  ") {
			t.Errorf("not one JSON object: %s", line)
		}
	}
}

func TestJobWatchJSONHasOutputAsText(t *testing.T) {
	w := newTestEnv(t)
	const euro = "€"
	watches(w.Cluster, make(chan *jobpb.WatchRequest, 9), []any{
		&jobpb.WatchResponse{Output: []byte("5 " + euro[:2]), Attempt: 1},
		&jobpb.WatchResponse{Output: []byte(euro[2:] + "\n"), OutputOffset: 4, Attempt: 1},
		&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_SUCCEEDED)},
	})
	stdout, _ := w.Succeeds("job", "watch", idA, "-json")
	want := `{"output":"5 ","outputOffset":0,"attempt":1,"heartbeat":false}` + "\n" + `{"output":"€\n","outputOffset":2,"attempt":1,"heartbeat":false}` + "\n"
	if !strings.HasPrefix(stdout, want) {
		t.Errorf("got:\n%s\nwant:\n%s", stdout, want)
	}
}

func TestNoEscapeCodesIfDisabled(t *testing.T) {
	for _, setting := range []string{"NO_COLOR=1", "TERM=dumb"} {
		w := newTestEnv(t)
		w.TTY.Streams[w.Stdout], w.TTY.Streams[w.Stderr] = true, true
		w.Environ = append(w.Environ, setting)
		watches(w.Cluster, make(chan *jobpb.WatchRequest, 9), successful())
		w.Prints(successfulText, "job", "watch", idA)
	}
}

func TestJobWatchResumesBrokenStream(t *testing.T) {
	w := newTestEnv(t)
	asked := make(chan *jobpb.WatchRequest, 9)
	watches(w.Cluster, asked,
		[]any{&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_RUNNING, stage("build", running, ""))},
			&jobpb.WatchResponse{Output: []byte("one\ntw"), Attempt: 1}, errs.New(errs.Unavailable, "node lost")},
		// The new home node starts a little earlier than asked.
		[]any{&jobpb.WatchResponse{Output: []byte("two\nthree\n"), OutputOffset: 4, Attempt: 1}},
		[]any{&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_SUCCEEDED, stage("build", succeeded, ""))}},
	)
	w.Prints("\n    one\n    two\n    three\n\n+ build web     1.2s\n", "job", "watch", idA)
	for _, want := range []uint64{0, 6, 14} {
		if got := <-asked; got.GetOutputOffset() != want {
			t.Errorf("asked from %d on, want %d", got.GetOutputOffset(), want)
		}
	}
}

func TestFailedJobExitsWithCodeOne(t *testing.T) {
	w := newTestEnv(t)
	asked := make(chan *jobpb.WatchRequest, 9)
	job := upJob(jobpb.State_STATE_FAILED, stage("build", jobpb.StageState_STAGE_STATE_FAILED, "exit status 2"))
	job.Error = "build web: exit status 2"
	watches(w.Cluster, asked, []any{&jobpb.WatchResponse{Job: job}})
	w.Fails(cli.ExitFailure, "up shop: build web: exit status 2 (job "+idA+")", "job", "watch", idA)
	watches(w.Cluster, asked, []any{&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_CANCELED)}})
	w.Fails(cli.ExitFailure, "was canceled", "job", "watch", idA)
	watches(w.Cluster, asked, []any{errs.New(errs.NotFound, "there is no job X")})
	w.Fails(cli.ExitFailure, "watch job X: there is no job X", "job", "watch", "X")
}

func TestInterruptedWatchLeavesTheJobRunning(t *testing.T) {
	w := newTestEnv(t)
	asked := make(chan *jobpb.WatchRequest, 9)
	watches(w.Cluster, asked, []any{&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_RUNNING)}, (<-chan struct{})(make(chan struct{}))})
	go func() {
		<-asked
		w.Interrupts <- syscall.SIGINT
	}()
	w.Fails(cli.ExitFailure, "interrupted; the job is still running: follow it with \"waypoint job watch "+idA+"\"", "job", "watch", idA)
	if w.Cluster.Called(jobs+"Cancel") != 0 {
		t.Error("the job was canceled")
	}
}

// ready returns an environment in which jobs can be submitted.
func ready(t *testing.T) (*clitest.Fixture, chan *jobpb.WatchRequest) {
	t.Helper()
	w := newTestEnv(t)
	w.WriteProject("shop", "web", "worker")
	w.Cluster.Answer(projects+"ApplyProject", &projectpb.ApplyProjectResponse{})
	w.Cluster.Answers[jobs+"Submit"] = func(_ context.Context, request proto.Message) (proto.Message, error) {
		return &jobpb.SubmitResponse{Job: &jobpb.Job{Id: request.(*jobpb.SubmitRequest).GetId()}}, nil
	}
	takesFolders(w.Cluster)
	asked := make(chan *jobpb.WatchRequest, 9)
	watches(w.Cluster, asked, successful())
	return w, asked
}

func submittedSpec(w *clitest.Fixture) *jobpb.Spec {
	w.T.Helper()
	return w.Cluster.Request(jobs + "Submit").(*jobpb.SubmitRequest).GetSpec()
}

func TestUpStartsLocalRunner(t *testing.T) {
	w, _ := ready(t)
	r := clitest.NewRunner()
	cfg := r.Install(w)
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{
		{App: web(), Urls: []string{"http://web.localhost:9704/"}},
	}})
	w.Prints(successfulText+"Done in 5.0s.\n\nshop/web: http://web.localhost:9704/\n", "up", "-app=web", "-entrypoint=ep")
	<-r.Ended
	if !cfg.Local || cfg.Slots != 1 || cfg.EntrypointBinary != w.Dir+"/ep" {
		t.Errorf("the runner is %+v", cfg)
	}
	want := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_UP, Project: "shop", App: "web", Workspace: "default",
		Target: &jobpb.Target{RunnerId: "RUNNER"}, Folder: w.Dir, PruneRetain: 2}
	if got := submittedSpec(w); !proto.Equal(got, want) {
		t.Errorf("submitted %v, want %v", got, want)
	}
	if got := w.Cluster.Request(projects + "ApplyProject").(*projectpb.ApplyProjectRequest); got.GetName() != "shop" || len(got.GetApps()) != 2 {
		t.Errorf("registered %v", got)
	}
}

func TestRemoteJobTargetsClusterRunner(t *testing.T) {
	w, asked := ready(t)
	code, stdout, _ := w.Run("build", "-remote", "-detach", "-host=h", "-runner-label=zone=a", "-runner-label=arch=arm64", "-folder=/src")
	id := w.Cluster.Request(jobs + "Submit").(*jobpb.SubmitRequest).GetId()
	if code != 0 || stdout != id+"\n" || len(id) != fullID {
		t.Errorf("exit code %d, printed %q, submitted %q", code, stdout, id)
	}
	want := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_BUILD, Project: "shop", Workspace: "default", Folder: "/src",
		Target: &jobpb.Target{Host: "h", Labels: map[string]string{"zone": "a", "arch": "arm64"}}}
	if got := submittedSpec(w); !proto.Equal(got, want) {
		t.Errorf("submitted %v, want %v", got, want)
	}
	if len(asked) != 0 {
		t.Error("a detached job was watched")
	}
	w.Prints(successfulText+"Done in 5.0s.\n", "up", "-remote", "-prune-retain=0")
	if got := submittedSpec(w); got.GetFolder() != "" || got.GetUploadId() != folderID || got.GetPruneRetain() != 0 {
		t.Errorf("submitted %v", got)
	}
	w.Succeeds("up", "-remote", "-detach", "-supersede")
	if got := w.Cluster.Request(jobs + "Submit").(*jobpb.SubmitRequest); !got.GetSupersede() {
		t.Errorf("submitted %v", got)
	}
	w.Fails(cli.ExitUsage, "-detach needs -remote", "up", "-detach")
	w.Fails(cli.ExitUsage, "-host and -runner-label need -remote", "up", "-host=h")
}

func TestJobCarriesVariablesOfProjectFile(t *testing.T) {
	w, _ := ready(t)
	w.WriteFile("waypoint.hcl", "project = \"shop\"\nvariable \"tag\" {\n  default = \"\"\n}\nvariable \"size\" {\n  default = \"s\"\n}\napp \"web\" {\n  deploy {\n    use \"noop\" {}\n  }\n}\n")
	w.WriteFile("vars.hcl", "size = \"m\"\ntag = \"file\"\n")
	w.Succeeds("up", "-remote", "-detach", "-var=tag=v2", "-var-file=vars.hcl")
	got := submittedSpec(w).GetVariables()
	if len(got) != 2 || got["tag"] != "v2" || got["size"] != "m" {
		t.Errorf("variables %v", got)
	}
	w.Fails(cli.ExitFailure, "waypoint.hcl", "up", "-remote", "-var=unknown=1")
}

func TestFirstInterruptCancelsLocalJobSecondExits(t *testing.T) {
	w, asked := ready(t)
	clitest.NewRunner().Install(w)
	canceled := make(chan struct{})
	w.Cluster.Answers[jobs+"Cancel"] = func(context.Context, proto.Message) (proto.Message, error) {
		return &jobpb.CancelResponse{}, nil
	}
	w.Exit = func(code int) {
		w.Exited <- code
		close(canceled)
	}
	watches(w.Cluster, asked, []any{&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_RUNNING)}, (<-chan struct{})(canceled),
		&jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_CANCELED)}})
	go func() {
		<-asked
		w.Interrupts <- syscall.SIGINT
		w.Interrupts <- syscall.SIGINT
	}()
	w.Fails(cli.ExitFailure, "was canceled", "up")
	if code := <-w.Exited; code != cli.ExitFailure {
		t.Errorf("the second interrupt left with code %d", code)
	}
	if !strings.Contains(w.Out.String(), "canceling; press Ctrl-C again to exit immediately") {
		t.Errorf("printed %s", w.Out)
	}
}

func TestTheEndOfTheTerminalCancelsLocalJobOnce(t *testing.T) {
	for name, leave := range map[string]func(*clitest.Fixture){
		"hangups":       func(w *clitest.Fixture) { w.Interrupts <- syscall.SIGHUP; w.Interrupts <- syscall.SIGHUP },
		"closed output": func(*clitest.Fixture) {},
	} {
		t.Run(name, func(t *testing.T) {
			w, asked := ready(t)
			clitest.NewRunner().Install(w)
			if name == "closed output" {
				w.Stdout = closedPipe{}
			}
			canceled := make(chan struct{})
			w.Cluster.Answers[jobs+"Cancel"] = func(context.Context, proto.Message) (proto.Message, error) {
				close(canceled)
				return &jobpb.CancelResponse{}, nil
			}
			watches(w.Cluster, asked, []any{&jobpb.WatchResponse{Output: []byte("begin\n"), Attempt: 1}, (<-chan struct{})(canceled),
				&jobpb.WatchResponse{Output: []byte("end\n"), OutputOffset: 6, Attempt: 1}, &jobpb.WatchResponse{Job: upJob(jobpb.State_STATE_CANCELED)}})
			go func() {
				<-asked
				leave(w)
			}()
			w.Fails(cli.ExitFailure, "was canceled", "up")
			if len(w.Exited) > 0 {
				t.Error("the command did not wait for the end of the job")
			}
		})
	}
}

// closedPipe is an output that nobody reads.
type closedPipe struct{}

func (closedPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestCommandFailsIfRunnerCannotStart(t *testing.T) {
	w, _ := ready(t)
	r := clitest.NewRunner()
	r.Err = errors.New("the token is not a runner's")
	r.Install(w)
	w.Fails(cli.ExitFailure, "start a runner: the token is not a runner's", "up")
	if w.Cluster.Called(jobs+"Submit") != 0 {
		t.Error("the job was submitted")
	}
}

func TestOperationsRequireProjectFile(t *testing.T) {
	w := newTestEnv(t)
	w.Fails(cli.ExitFailure, "waypoint init", "up")
	w.Fails(cli.ExitUsage, "is not in this directory", "up", "-p=shop")
	w.WriteProject("shop", "web")
	w.Fails(cli.ExitUsage, `no app "api"`, "up", "-app=api")
}

func TestDeployAndReleaseSelectArtifactAndDeployment(t *testing.T) {
	w, _ := ready(t)
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{{Id: idB, App: web(), Sequence: 3}}})
	w.Succeeds("deploy", "-remote", "-detach", "-app=web", "-artifact="+idA)
	if got := submittedSpec(w); got.GetArtifactId() != idA || got.GetApp() != "web" {
		t.Errorf("submitted %v", got)
	}
	w.Succeeds("release", "-remote", "-detach", "-app=web", "-deployment=v3")
	if got := submittedSpec(w); len(got.GetDeploymentIds()) != 1 || got.GetDeploymentIds()[0] != idB || got.GetPruneRetain() != 2 {
		t.Errorf("submitted %v", got)
	}
	w.Fails(cli.ExitUsage, "select one with -app (web, worker)", "release", "-remote", "-detach", "-deployment=v3")
}

func TestRollbackNeedsNoProjectFile(t *testing.T) {
	w, _ := ready(t)
	clitest.NewRunner().Install(w)
	w.Prints(successfulText+"Done in 5.0s.\n", "rollback", "-p=other", "-app=api")
	want := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_ROLLBACK, Project: "other", App: "api", Workspace: "default",
		Target: &jobpb.Target{RunnerId: "RUNNER"}}
	if got := submittedSpec(w); !proto.Equal(got, want) {
		t.Errorf("submitted %v, want %v", got, want)
	}
}

func TestScaleRunsWhereTheInstancesAre(t *testing.T) {
	w, _ := ready(t)
	clitest.NewRunner().Install(w)
	for host, target := range map[string]*jobpb.Target{"here": {RunnerId: "RUNNER"}, "elsewhere": {Host: "elsewhere"}} {
		w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{
			{App: web(), Deployment: &deploymentpb.Deployment{Id: idA, App: web(), Host: host, Plugin: "local"}},
		}})
		w.Prints(successfulText+"Done in 5.0s.\n", "scale", "web=5")
		want := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_SCALE, Project: "shop", App: "web", Workspace: "default",
			Target: target, DeploymentIds: []string{idA}, Instances: 5, Plugin: "local"}
		if got := submittedSpec(w); !proto.Equal(got, want) {
			t.Errorf("submitted %v, want %v", got, want)
		}
	}
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web()}}})
	w.Fails(cli.ExitFailure, "shop/web has no deployment in workspace default", "scale", "web=5")
	for _, arg := range []string{"web", "web=", "=5", "web=-1", "web=99999"} {
		w.Fails(cli.ExitUsage, "is not APP=NUMBER", "scale", arg)
	}
	w.Fails(cli.ExitUsage, "APP=NUMBER is missing", "scale")
}

func TestDestroySubmitsOneJobPerHost(t *testing.T) {
	w, _ := ready(t)
	clitest.NewRunner().Install(w)
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{Deployments: []*deploymentpb.Deployment{
		{Id: idB, App: web(), Sequence: 3, Host: "elsewhere", Plugin: "local"}, {Id: idA, App: web(), Sequence: 2, Host: "here", Plugin: "local"},
	}})
	var specs []*jobpb.Spec
	submit := w.Cluster.Answers[jobs+"Submit"]
	w.Cluster.Answers[jobs+"Submit"] = func(ctx context.Context, request proto.Message) (proto.Message, error) {
		specs = append(specs, proto.CloneOf(request.(*jobpb.SubmitRequest).GetSpec()))
		return submit(ctx, request)
	}
	w.Fails(cli.ExitUsage, "Destroy 2 deployments of project shop in workspace default (web v3, web v2)?", "destroy")
	if code, _, stderr := w.Run("destroy", "-auto-approve"); code != 0 {
		t.Fatal(stderr)
	}
	if len(specs) != 2 {
		t.Fatalf("%d jobs", len(specs))
	}
	for i, want := range []*jobpb.Spec{
		{Target: &jobpb.Target{Host: "elsewhere"}, DeploymentIds: []string{idB}},
		{Target: &jobpb.Target{RunnerId: "RUNNER"}, DeploymentIds: []string{idA}, Folder: w.Dir},
	} {
		want.Operation, want.Project, want.Workspace = jobpb.Operation_OPERATION_DESTROY, "shop", "default"
		want.Plugin = "local"
		if !proto.Equal(specs[i], want) {
			t.Errorf("job %d is %v, want %v", i, specs[i], want)
		}
	}
	specs = nil
	w.Succeeds("destroy", "-auto-approve", "-deployment=v2")
	if len(specs) != 1 || specs[0].GetDeploymentIds()[0] != idA {
		t.Errorf("of v2: %v", specs)
	}
	w.Cluster.Answer(deployments+"ListDeployments", &deploymentpb.ListDeploymentsResponse{})
	w.Prints("shop has no deployments in workspace default.\n", "destroy", "-auto-approve")
}

func TestScaleAsksBeforeInstancesShareAVolume(t *testing.T) {
	w, _ := ready(t)
	clitest.NewRunner().Install(w)
	w.Cluster.Answer(deployments+"Status", &deploymentpb.StatusResponse{Apps: []*deploymentpb.AppStatus{{App: web(), Deployment: &deploymentpb.Deployment{
		Id: idA, App: web(), Plugin: "docker", Instances: 1, Storage: &deploymentpb.Storage{Shared: []string{"volume data"}, Writers: 2},
	}}}})
	w.Prints(successfulText+"Done in 5.0s.\n", "scale", "web=2")
	if submittedSpec(w).GetShareStorage() {
		t.Error("sharing was allowed without a question")
	}
	w.Fails(cli.ExitUsage, "3 instances of web would write to volume data at the same time, which destroys most databases. Scale anyway? There is no terminal to confirm on: pass -auto-approve", "scale", "web=3")
	w.Prints(successfulText+"Done in 5.0s.\n", "scale", "-auto-approve", "web=3")
	if !submittedSpec(w).GetShareStorage() {
		t.Error("the answer is not in the job")
	}
}
