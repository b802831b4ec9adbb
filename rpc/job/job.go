// Package job serves jobs: it queues them, lists them, cancels them and lets
// callers follow one with its output, wherever its runner is attached. It does not
// decide who runs a job, and knows nothing of what jobs do.
package job

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/nodepb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
	"waypoint/rpc/session/runner"
)

// Outputs is the output of attempts whose runners are attached to this node.
type Outputs interface {
	// JobOutput sends output from an offset on. Unless it fails, the last message
	// marks the end of the attempt.
	JobOutput(
		ctx context.Context, fence *deploymentpb.Fence, offset uint64, send func(*nodepb.JobOutputResponse) error,
	) error
}

var _ Outputs = (*runner.Registry)(nil)

// Sealer seals the values of variables, and opens the tokens in outputs; internal/seal's Keyring is one.
type Sealer interface {
	// Seal is deterministic: equal arguments result in equal envelopes.
	Seal(plaintext, aad []byte, salt string) ([]byte, error)
	Open(sealed, aad []byte) ([]byte, error)
}

// Config holds the dependencies of the service.
type Config struct {
	Sealer  Sealer
	State   *call.State
	NodeID  string
	Outputs Outputs
	// Peer returns a connection to another node.
	Peer func(nodeID string) (grpc.ClientConnInterface, error)
	// Waiting explains to users why a queued job waits.
	Waiting   func(tx *state.Tx, job *jobpb.Job) string
	Logger    hclog.Logger
	Heartbeat time.Duration // the time between signs of life of a watch; default: 15 s
}

// Service answers for package waypoint.job.
type Service struct {
	jobpb.UnimplementedJobServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service {
	cfg.Heartbeat = cmp.Or(cfg.Heartbeat, protocol.Heartbeat)
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	return &Service{cfg: cfg}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) { jobpb.RegisterJobServiceServer(r, s) }

// Submit queues a job. The caller may choose its id; then the same id and spec
// again is the same job.
func (s *Service) Submit(ctx context.Context, req *jobpb.SubmitRequest) (*jobpb.SubmitResponse, error) {
	spec, err := s.withDeploymentApp(ctx, req.GetSpec())
	if err == nil {
		spec, err = checkSpec(ctx, spec)
	}
	if err != nil {
		return nil, err
	}
	if spec.GetPull() && s.cfg.State.ReadLocal(ctx).Meta().NodeVersion < 10 {
		return nil, protocol.NeedsFinalizing("-pull")
	}
	if hasForkOptions(spec.GetFork()) && s.cfg.State.ReadLocal(ctx).Meta().NodeVersion < 10 {
		return nil, protocol.NeedsFinalizing("this")
	}
	// Servers before 0.8 do not store consent, and no job demands it while the cluster may have one.
	if s.cfg.State.ReadLocal(ctx).Meta().NodeVersion < 10 {
		spec.Accept = nil
	}
	id := req.GetId()
	if id == "" {
		id = call.ID(ctx, 0)
	}
	if err := checkID(id); err != nil {
		return nil, err
	}
	if err := s.seal(id, spec); err != nil {
		return nil, err
	}
	submit := &commandpb.JobSubmit{Id: id, Spec: spec, Supersede: req.GetSupersede()}
	job, err := s.write(ctx, id, &commandpb.Command_JobSubmit{JobSubmit: submit})
	if err != nil {
		return nil, err
	}
	return &jobpb.SubmitResponse{Job: job}, nil
}

// withDeploymentApp adds the app to the spec of a runner that wants to restore a deployment, because the runner
// knows only the deployment's ID.
func (s *Service) withDeploymentApp(ctx context.Context, spec *jobpb.Spec) (*jobpb.Spec, error) {
	if call.From(ctx).Caller != policypb.Caller_CALLER_RUNNER || len(spec.GetDeploymentIds()) == 0 {
		return spec, nil
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	d := tx.Deployment(spec.GetDeploymentIds()[0])
	if d.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
		return nil, errs.New(errs.NotFound,
			"deployment %q is destroyed or does not exist", names.Short(spec.GetDeploymentIds()[0]))
	}
	spec = proto.CloneOf(spec)
	spec.Project = d.GetApp().GetProject()
	spec.App = d.GetApp().GetApp()
	spec.Workspace = d.GetApp().GetWorkspace()
	return spec, nil
}

// Cancel ends a queued job and requests the cancellation of a running one.
func (s *Service) Cancel(ctx context.Context, req *jobpb.CancelRequest) (*jobpb.CancelResponse, error) {
	cancel := &commandpb.JobCancel{Id: req.GetId(), Force: req.GetForce()}
	job, err := s.write(ctx, req.GetId(), &commandpb.Command_JobCancel{JobCancel: cancel})
	if err != nil {
		return nil, err
	}
	return &jobpb.CancelResponse{Job: job}, nil
}

// write applies a command about one job and returns the job as it then is.
func (s *Service) write(ctx context.Context, id string, kind commandpb.Kind) (*jobpb.Job, error) {
	rows, err := s.cfg.State.Write(ctx, kind)
	if err != nil {
		return nil, err
	}
	if rows.GetJob() == nil {
		return nil, errs.New(errs.NotFound, "job %s has ended and was pruned", id)
	}
	tx := s.cfg.State.ReadLocal(ctx)
	job := rows.GetJob()
	if tx.Job(id).GetState() != job.GetState() {
		return public(job, ""), nil // The local state cannot say what this job waits for.
	}
	return s.explained(tx, job), nil
}

// Get returns a job.
func (s *Service) Get(ctx context.Context, req *jobpb.GetRequest) (*jobpb.GetResponse, error) {
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	job := tx.Job(req.GetId())
	info := call.From(ctx)
	hiddenFromRunner := info.Caller == policypb.Caller_CALLER_RUNNER && job.GetCreatedBy() != info.TokenID
	if job == nil || hiddenFromRunner {
		return nil, noJob(req.GetId())
	}
	return &jobpb.GetResponse{Job: s.explained(tx, job)}, nil
}

func noJob(id string) error {
	return errs.New(errs.NotFound, "job %q does not exist: see \"waypoint job list\"", names.Short(id))
}

// List returns jobs, newest first.
func (s *Service) List(ctx context.Context, req *jobpb.ListRequest) (*jobpb.ListResponse, error) {
	ref, err := names.Filter(&apppb.Ref{Project: req.GetProject(), App: req.GetApp(), Workspace: req.GetWorkspace()})
	if err != nil {
		return nil, err
	}
	tx, err := s.cfg.State.Read(ctx)
	if err != nil {
		return nil, err
	}
	jobs := tx.Jobs(state.JobFilter{
		Project:   ref.GetProject(),
		App:       ref.GetApp(),
		Workspace: ref.GetWorkspace(),
		States:    req.GetStates(),
		Limit:     call.PageLimit(req),
	})
	answer := &jobpb.ListResponse{}
	explain := func(job *jobpb.Job) *jobpb.Job { return s.explained(tx, job) }
	answer.Jobs, answer.NextPageToken, err = call.Page(req, jobs, explain)
	return answer, err
}

// explained returns the job for an answer, with the reason why it waits.
func (s *Service) explained(tx *state.Tx, job *jobpb.Job) *jobpb.Job {
	// Runners may be busy with jobs that the caller does not see.
	tx = tx.For(access.Everything())
	answer := public(job, s.cfg.Waiting(tx, job))
	if answer.GetWaiting() != "" { // The answer is a copy.
		answer.Blocked = tx.AwaitedJob(job.GetSpec()) != nil
	}
	return answer
}
