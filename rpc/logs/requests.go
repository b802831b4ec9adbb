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
	id       string // of their sequence
	node     *clusterpb.Node
	instance string // only requests at this one; empty: all
	req      *nodepb.LogsRequest
	events   chan<- event
	stop     context.CancelFunc
	told     bool // the caller knows that the node does not answer, or has its requests from the history
}

// openRequests returns the functions that read the requests for deployments that the caller
// wants and that have no reader yet, one for each node. It stops those that get nothing any
// more.
func (f *follower) openRequests(ctx context.Context, tx *state.Tx, first bool) (opened []func(context.Context) error, err error) {
	if !wants(f.req, logspb.Source_SOURCE_EDGE) {
		return nil, nil
	}
	nodes := tx.Nodes()
	for _, d := range servedDeployments(tx, f.req) {
		for _, node := range nodes {
			id := requestsID(d.GetId(), node)
			if f.requests[id] != nil || !f.reserve(&f.reading) {
				continue
			}
			s := newRequestReader(f, id, node, d, first)
			reading, stop := context.WithCancel(ctx)
			f.requests[id], s.stop = s, stop
			if err := emit(ctx, f.events, event{open: id, app: d.GetApp(), node: node.GetName()}); err != nil {
				return nil, err
			}
			opened = append(opened, func(ctx context.Context) error { return f.readRequests(ctx, reading, s) })
		}
	}
	for id, s := range f.requests {
		restarted := tx.Node(s.node.GetId()).GetBootId() != s.node.GetBootId()
		if restarted || tx.Deployment(s.req.GetDeploymentId()).GetStatus() == deploymentpb.Status_STATUS_DESTROYED {
			s.stop()
			delete(f.requests, id)
		}
	}
	return opened, nil
}

func newRequestReader(f *follower, id string, node *clusterpb.Node, d *deploymentpb.Deployment, first bool) *requestReader {
	req := &nodepb.LogsRequest{DeploymentId: d.GetId(), Tail: f.req.GetTail(), Since: sinceOf(f.req), HasAfter: !first, Follow: f.req.GetFollow()}
	if after, ok := f.req.GetAfter()[id]; ok {
		req.After, req.HasAfter = after, true
	}
	return &requestReader{cfg: f.cfg, id: id, node: node, instance: f.req.GetInstanceId(), req: req, events: f.events, told: f.past[id]}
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
		for _, h := range tx.HostnamesAndPaths(req.GetApp()) { // by app
			if ref := h.GetApp(); !sameApp(ref, last) {
				list, last = append(list, tx.DefaultDeployment(ref)), ref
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
func (f *follower) readRequests(ctx, reading context.Context, s *requestReader) error {
	defer f.release(&f.reading)
	defer s.stop()
	s.run(reading)
	if ctx.Err() != nil {
		return nil // the lines of instances decide when the call ends
	}
	return emit(ctx, f.events, event{done: s.id})
}

// run reads until ctx ends, or without follow until it has read all existing requests.
func (s *requestReader) run(ctx context.Context) {
	policy := resume.Policy{MinPause: retryMin, MaxPause: retryMax, Retry: func(error) bool { return s.req.GetFollow() }}
	_ = policy.Run(ctx, func(ctx context.Context, _ func()) error {
		err := s.read(ctx)
		if err != nil && ctx.Err() == nil && !s.told {
			s.told = true
			s.cfg.Logger.Debug("logs: node does not answer", "node", s.node.GetName(), "error", err)
			notice := fmt.Sprintf("node %s does not answer: the requests that it has served are missing", s.node.GetName())
			_ = emit(ctx, s.events, event{notice: notice}) // it fails only with ctx
		}
		return errInterrupted
	})
}

// read reads at the node until that ends the stream.
func (s *requestReader) read(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	late := time.AfterFunc(answerWait, cancel)
	defer late.Stop()
	if s.req.GetFollow() {
		late.Stop()
	}
	return s.cfg.read(ctx, s.node.GetId(), s.cfg.Edge, s.req, func(r *nodepb.LogsResponse) error {
		late.Stop()
		b := r.GetBatch()
		lines := b.GetLines()
		b.InstanceId = s.id
		if s.instance != "" {
			b.Lines = slices.DeleteFunc(slices.Clone(lines), func(l *logspb.Line) bool {
				return l.GetRequest().GetInstanceId() != s.instance
			})
		}
		if err := emit(ctx, s.events, event{batch: b}); err != nil {
			return err
		}
		s.req.After += b.GetGap().GetLines()
		if n := len(lines); n > 0 {
			s.req.After, s.req.HasAfter = lines[n-1].GetSeq(), true
		}
		return nil
	})
}
