package logs

import (
	"context"
	"fmt"
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/clusterpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/logspb"
	"waypoint/api/nodepb"
	"waypoint/fsm/state"
	"waypoint/internal/resume"
)

// answerWait bounds how long a read without follow waits for a node that does not answer.
const answerWait = 2 * time.Second

// requestReader reads the requests for one deployment that one node's URL service has
// answered.
type requestReader struct {
	cfg      Config
	id       string // id of the sequence of requests
	node     *clusterpb.Node
	instance string // if not empty, only the requests that this instance has served are sent
	req      *nodepb.LogsRequest
	events   chan<- event
	stop     context.CancelFunc
	noNotice bool // the caller knows already that the node does not answer, or has its requests from the history
}

// openRequests returns the functions that read the requests for deployments that the caller
// wants and that have no reader yet, one for each node. It stops the readers whose node has
// restarted or whose deployment is destroyed.
func (f *follower) openRequests(
	ctx context.Context, tx *state.Tx, first bool,
) (opened []func(context.Context) error, err error) {
	if !wants(f.req, logspb.Source_SOURCE_EDGE) {
		return nil, nil
	}
	nodes := tx.Nodes()
	for _, d := range servedDeployments(tx, f.req) {
		for _, node := range nodes {
			id := requestsID(d.GetId(), node)
			if f.requests[id] != nil || !f.reserve(&f.requestReaders) {
				continue
			}
			reader := newRequestReader(f, id, node, d, first)
			reading, stop := context.WithCancel(ctx)
			f.requests[id] = reader
			reader.stop = stop
			if err := emit(ctx, f.events, event{open: id, app: d.GetApp(), node: node.GetName()}); err != nil {
				return nil, err
			}
			opened = append(opened, func(ctx context.Context) error { return f.readRequests(ctx, reading, reader) })
		}
	}
	for id, reader := range f.requests {
		restarted := tx.Node(reader.node.GetId()).GetBootId() != reader.node.GetBootId()
		destroyed := tx.Deployment(reader.req.GetDeploymentId()).GetStatus() == deploymentpb.Status_STATUS_DESTROYED
		if restarted || destroyed {
			reader.stop()
			delete(f.requests, id)
		}
	}
	return opened, nil
}

func newRequestReader(
	f *follower, id string, node *clusterpb.Node, d *deploymentpb.Deployment, first bool,
) *requestReader {
	req := &nodepb.LogsRequest{
		DeploymentId: d.GetId(),
		Tail:         f.req.GetTail(),
		Since:        sinceOf(f.req),
		HasAfter:     !first,
		Follow:       f.req.GetFollow(),
	}
	if after, ok := f.req.GetAfter()[id]; ok {
		req.After = after
		req.HasAfter = true
	}
	return &requestReader{
		cfg:      f.cfg,
		id:       id,
		node:     node,
		instance: f.req.GetInstanceId(),
		req:      req,
		events:   f.events,
		noNotice: f.fromHistory[id],
	}
}

// servedDeployments lists the deployments with URLs whose lines the caller wants, whether
// they have instances or not.
func servedDeployments(tx *state.Tx, req *logspb.StreamRequest) []*deploymentpb.Deployment {
	var list []*deploymentpb.Deployment
	switch {
	case req.GetInstanceId() != "":
		list = append(list, tx.Deployment(tx.Instance(req.GetInstanceId()).GetDeploymentId()))
	case req.GetDeploymentId() != "":
		list = append(list, tx.Deployment(req.GetDeploymentId()))
	default:
		var last *apppb.Ref
		for _, h := range tx.HostnamesAndPaths(req.GetApp()) { // They are sorted by app.
			if ref := h.GetApp(); !sameApp(ref, last) {
				list = append(list, tx.DefaultDeployment(ref))
				last = ref
			}
		}
	}
	return slices.DeleteFunc(list, func(d *deploymentpb.Deployment) bool {
		return !state.Served(d) || d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED
	})
}

func sameApp(a, b *apppb.Ref) bool {
	return a.GetProject() == b.GetProject() && a.GetApp() == b.GetApp() && a.GetWorkspace() == b.GetWorkspace()
}

// readRequests runs a reader until reading ends or it has read everything.
func (f *follower) readRequests(ctx, reading context.Context, reader *requestReader) error {
	defer f.release(&f.requestReaders)
	defer reader.stop()
	reader.run(reading)
	if ctx.Err() != nil {
		return nil // The readers of instances decide when the call ends.
	}
	return emit(ctx, f.events, event{done: reader.id})
}

// run reads until ctx ends, or without follow until it has read all existing requests.
func (r *requestReader) run(ctx context.Context) {
	policy := resume.Policy{
		MinPause: retryMin,
		MaxPause: retryMax,
		Retry:    func(error) bool { return r.req.GetFollow() },
	}
	_ = policy.Run(ctx, func(ctx context.Context, _ func()) error {
		err := r.read(ctx)
		if err != nil && ctx.Err() == nil && !r.noNotice {
			r.noNotice = true
			r.cfg.Logger.Debug("logs: node does not answer", "node", r.node.GetName(), "error", err)
			notice := fmt.Sprintf(
				"node %s does not answer: the requests that it has served are missing", r.node.GetName())
			_ = emit(ctx, r.events, event{notice: notice}) // emit fails only when ctx ends.
		}
		return errInterrupted
	})
}

// read reads at the node until the node ends the stream.
func (r *requestReader) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(answerWait, cancel)
	defer late.Stop()
	if r.req.GetFollow() {
		late.Stop()
	}
	return r.cfg.read(ctx, r.node.GetId(), r.cfg.Edge, r.req, func(response *nodepb.LogsResponse) error {
		late.Stop()
		b := response.GetBatch()
		lines := b.GetLines()
		b.InstanceId = r.id
		if r.instance != "" {
			b.Lines = slices.DeleteFunc(slices.Clone(lines), func(l *logspb.Line) bool {
				return l.GetRequest().GetInstanceId() != r.instance
			})
		}
		if err := emit(ctx, r.events, event{batch: b}); err != nil {
			return err
		}
		r.req.After += b.GetGap().GetLines()
		if n := len(lines); n > 0 {
			r.req.After = lines[n-1].GetSeq()
			r.req.HasAfter = true
		}
		return nil
	})
}
