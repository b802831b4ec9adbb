// Package logs serves log lines to users: it looks up the matching instances and
// their home nodes, reads each instance's lines from its home, and merges them
// by time. It follows instances that join, and those that move from node to
// node. It holds no lines beyond what the merge needs: a reader that is too slow
// gets gaps. A call that looks back first gets the history from the disks of all nodes.
//
// # The way of a log line
//
//  1. entrypoint/uplink.Outputs reads the line from the app's pipe and writes it to the container's output. It also
//     adds the line to a ring buffer, entrypoint/uplink.LogBuffer.
//  2. The instance's stream carries the line to the home node, where rpc/session/instance.Registry keeps a second ring
//     buffer.
//  3. Service.Stream runs on the node that "waypoint logs" is connected to. It reads the buffers of all home nodes, and
//     the requests in each node's agent/edge/accesslog.Log, and merges them by time.
//  4. Independently of readers, internal/logs/collect.Collector passes the line to internal/logs/history.Store and
//     internal/logs/drain.Drains. historyReader searches the history of all nodes.
package logs

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/loghistorypb"
	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/api/projectpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
	"waypoint/rpc/call"
	"waypoint/rpc/names"
)

// Lines serves the lines that one node holds in memory.
type Lines interface {
	Logs(ctx context.Context, req *nodepb.LogsRequest, send func(*nodepb.LogsResponse) error) error
}

// Local has the lines of instances whose home is this node.
type Local interface {
	Lines
	// Row returns the row of an instance that is attached to this node, as it will be recorded once there is a quorum.
	// Row returns nil if the instance is not attached here.
	Row(instanceID string) *deploymentpb.Instance
	// CountLines counts the lines of instances whose home this node is or was.
	CountLines(ctx context.Context, req *nodepb.CountLinesRequest) *nodepb.CountLinesResponse
}

// Config holds the dependencies and settings of the service. Zero durations
// mean the defaults.
type Config struct {
	State  *call.State
	NodeID string
	Local  Local
	Edge   Lines // the requests that this node's URL service has answered
	// History serves this node's history. If it is nil, only lines in memory are served.
	History loghistorypb.LogHistoryServer
	// Peer returns a connection to another node.
	Peer   func(nodeID string) (grpc.ClientConnInterface, error)
	Logger hclog.Logger

	Hold      time.Duration // how long lines are held back to be merged; default: 200 ms
	Heartbeat time.Duration // the time between signs of life; default: 15 s
}

// Service answers for package waypoint.logs.
type Service struct {
	logspb.UnimplementedLogsServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service {
	cfg.Hold = cmp.Or(cfg.Hold, 200*time.Millisecond)
	cfg.Heartbeat = cmp.Or(cfg.Heartbeat, protocol.Heartbeat)
	return &Service{cfg: cfg}
}

// Register adds the service to a server.
func (s *Service) Register(r grpc.ServiceRegistrar) {
	logspb.RegisterLogsServer(r, s)
	if s.cfg.History != nil {
		loghistorypb.RegisterLogHistoryServer(r, s.cfg.History)
	}
}

// barrierWait bounds how long a call waits for the read barrier. Without a
// quorum it uses this node's local state.
const barrierWait = 2 * time.Second

// Stream sends the lines of the matching instances. With follow it continues
// until the caller disconnects or no more matching lines can arrive.
func (s *Service) Stream(req *logspb.StreamRequest, stream logspb.Logs_StreamServer) error {
	if err := check(req); err != nil {
		return err
	}
	tx, notice, err := s.view(stream.Context())
	if err != nil {
		return err
	}
	if err := appExists(tx, req.GetApp()); err != nil {
		return err
	}
	notices := []string{notice}
	var fromHistory map[string]bool
	if s.cfg.History != nil && wantsHistory(tx, req) {
		if h := newHistoryReader(s.cfg, tx, req, stream); h != nil {
			if err := h.run(stream.Context()); err != nil {
				return err
			}
			req = h.req
			fromHistory = h.read
			notices = append(notices, h.hint())
		}
	}
	if err := exists(tx, req); err != nil {
		if fromHistory[cmp.Or(req.GetInstanceId(), req.GetDeploymentId())] {
			return nil // Only the history knows the instance or deployment.
		}
		return err
	}
	notices = slices.DeleteFunc(notices, func(text string) bool { return text == "" })
	return s.streamLive(req, fromHistory, notices, stream)
}

// streamLive sends the lines that nodes have in memory. fromHistory has the IDs of the sequences and deployments
// whose history has been sent.
func (s *Service) streamLive(
	req *logspb.StreamRequest, fromHistory map[string]bool, notices []string, stream logspb.Logs_StreamServer,
) error {
	group := task.NewGroup(stream.Context())
	events := make(chan event, waitingEvents)
	out := newOutput(s.cfg, req.GetFollow(), stream, events)
	out.notices = notices
	group.Go("", func(ctx context.Context) error {
		err := newFollower(s.cfg, req, fromHistory, events).run(ctx)
		if err != nil {
			return err
		}
		return emit(ctx, events, event{end: true})
	})
	group.Go("", func(ctx context.Context) error {
		defer group.Stop()
		return out.run(ctx)
	})
	return group.Wait()
}

func check(req *logspb.StreamRequest) error {
	app := req.GetApp()
	if app.GetProject() == "" && req.GetDeploymentId() == "" && req.GetInstanceId() == "" {
		return errs.New(errs.Invalid, "logs: name a project and app, a deployment or an instance")
	}
	return errors.Join(
		names.Optional("project", app.GetProject()),
		names.Optional("app", app.GetApp()),
		names.Optional("workspace", app.GetWorkspace()),
	)
}

// view returns a consistent view of the state, or without a quorum the local
// one and a notice for the user.
func (s *Service) view(ctx context.Context) (*state.Tx, string, error) {
	bounded, cancel := context.WithTimeout(ctx, barrierWait)
	defer cancel()
	tx, err := s.cfg.State.Read(bounded)
	switch {
	case err == nil:
		return tx, "", nil
	case ctx.Err() != nil:
		return nil, "", context.Cause(ctx)
	case errs.Is(err, errs.Unavailable), errs.Is(err, errs.Deadline):
		s.cfg.Logger.Debug("logs without a current state", "error", err)
		return s.cfg.State.ReadLocal(ctx), "no quorum: showing only the instances that this node knows", nil
	}
	return nil, "", err
}

// sinceOf returns the time before which a caller wants no lines, in Unix nanoseconds.
func sinceOf(req *logspb.StreamRequest) int64 {
	if req.GetSince() == nil {
		return 0
	}
	return req.GetSince().AsTime().UnixNano()
}

// wants reports whether the caller wants the lines of a source.
func wants(req *logspb.StreamRequest, source logspb.Source) bool {
	if len(req.GetSources()) == 0 {
		return source != logspb.Source_SOURCE_EDGE
	}
	return slices.Contains(req.GetSources(), source)
}

// readsInstances reports whether the caller wants more than requests.
func readsInstances(req *logspb.StreamRequest) bool {
	notEdge := func(s logspb.Source) bool { return s != logspb.Source_SOURCE_EDGE }
	return len(req.GetSources()) == 0 || slices.ContainsFunc(req.GetSources(), notEdge)
}

// exists returns an error if the requested instance or deployment does not exist.
func exists(tx *state.Tx, req *logspb.StreamRequest) error {
	if id := req.GetInstanceId(); id != "" && tx.Instance(id) == nil {
		return errs.New(errs.NotFound, "logs: there is no instance %s", id)
	}
	if id := req.GetDeploymentId(); id != "" && tx.Deployment(id) == nil {
		return errs.New(errs.NotFound, "logs: there is no deployment %s", id)
	}
	return nil
}

// appExists returns an error if the requested project or app does not exist.
func appExists(tx *state.Tx, app *apppb.Ref) error {
	if app.GetProject() == "" {
		return nil
	}
	project := tx.Project(app.GetProject())
	if project == nil {
		return errs.New(errs.NotFound, "logs: there is no project %q", app.GetProject())
	}
	named := func(a *projectpb.App) bool { return a.GetName() == app.GetApp() }
	if app.GetApp() != "" && !slices.ContainsFunc(project.GetApps(), named) && len(tx.Databases(app)) == 0 {
		return errs.New(errs.NotFound, "logs: project %q has no app %q", app.GetProject(), app.GetApp())
	}
	return nil
}

// matching lists the requested instances: the named instance, the instances of the named deployment, or else
// the instances of the deployment that serves each app (see state.Tx.DefaultDeployment).
func matching(tx *state.Tx, req *logspb.StreamRequest) []*deploymentpb.Instance {
	if id := req.GetInstanceId(); id != "" {
		if row := tx.Instance(id); row != nil {
			return []*deploymentpb.Instance{row}
		}
		return nil
	}
	list := tx.Instances(req.GetApp(), req.GetDeploymentId(), true)
	if req.GetDeploymentId() != "" {
		return list
	}
	type app struct{ project, app, workspace string }
	chosen := map[app]string{}
	return slices.DeleteFunc(list, func(row *deploymentpb.Instance) bool {
		ref := row.GetApp()
		key := app{ref.GetProject(), ref.GetApp(), ref.GetWorkspace()}
		id, known := chosen[key]
		if !known {
			// The lines of a database are sent only if the caller names it.
			if d := tx.DefaultDeployment(ref); !d.GetDatabase() || req.GetApp().GetApp() != "" {
				id = d.GetId()
			}
			chosen[key] = id
		}
		return row.GetDeploymentId() != id
	})
}
