package node_test

import (
	"context"
	"testing"

	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/execpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/node"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// parts answers as the parts of a node would.
type parts struct {
	leader  bool
	applied []*commandpb.Command
	removed string
	rows    *commandpb.Rows // in each result
}

func (p *parts) ApplyBatch(_ context.Context, _ string, commands []*commandpb.Command) ([]*commandpb.Result, error) {
	if !p.leader {
		return nil, errs.New(errs.Unavailable, "not the leader")
	}
	p.applied = commands
	results := make([]*commandpb.Result, len(commands))
	for i := range results {
		results[i] = &commandpb.Result{Rows: p.rows}
	}
	return results, nil
}

func (p *parts) ReadIndex(_ context.Context, _ string, term uint64) (string, uint64, error) {
	return "epoch", 10 + term, nil
}

func (p *parts) Compare(req *nodepb.ConfirmRequest) *nodepb.ConfirmResponse {
	return &nodepb.ConfirmResponse{Time: 5e9 + 6, ClockSettled: req.GetClockSettled()}
}

func (p *parts) AcceptAsLeader(_ context.Context, req *clusterpb.AcceptClockRequest) (*clusterpb.AcceptClockResponse, error) {
	return &clusterpb.AcceptClockResponse{Held: req.GetCheck()}, nil
}

func (p *parts) RemoveAsLeader(_ context.Context, req *nodepb.RemoveNodeRequest) (uint64, error) {
	if !p.leader {
		return 0, errs.New(errs.Unavailable, "not the leader")
	}
	p.removed = req.GetNodeId()
	return 18, nil
}

func (p *parts) Renew(_ context.Context, renewals []*nodepb.Renewal) []bool {
	if !p.leader {
		return nil
	}
	return make([]bool, len(renewals))
}

func (p *parts) JobOutput(_ context.Context, fence *deploymentpb.Fence, offset uint64, send func(*nodepb.JobOutputResponse) error) error {
	return send(&nodepb.JobOutputResponse{Data: []byte(fence.GetJobId()), Offset: offset, Ended: true})
}

func TestNodeAnswersOtherNodes(t *testing.T) {
	f := rpctest.New(t)
	p := &parts{leader: true}
	server := f.Serve(node.New(node.Config{Consensus: p, Clock: p, Removal: p, Leases: p, Outputs: p,
		Local: node.Local{Store: f.Store}}))
	caller := ids.New()
	client := nodepb.NewNodeServiceClient(server.DialNode(caller))

	apply := &nodepb.ApplyRequest{Commands: []*commandpb.Command{{RequestId: "1"}, {RequestId: "2"}}}
	if r, err := client.Apply(t.Context(), apply); err != nil || len(r.GetResults()) != 2 || len(p.applied) != 2 {
		t.Errorf("apply: %v, %v", r, err)
	}
	if r, err := client.ReadIndex(t.Context(), &nodepb.ReadIndexRequest{Term: 7}); err != nil || r.GetEpoch() != "epoch" || r.GetIndex() != 17 {
		t.Errorf("read index: %v, %v", r, err)
	}
	if r, err := client.Confirm(t.Context(), &nodepb.ConfirmRequest{ClockSettled: true}); err != nil || r.GetTime() != 5e9+6 || !r.GetClockSettled() {
		t.Errorf("confirm: %v, %v", r, err)
	}
	if r, err := client.Confirm(t.Context(), &nodepb.ConfirmRequest{}); err != nil || r.GetCallerAddr() != caller+":9701" {
		t.Errorf("confirm: %v, %v, want the address that the cluster has for the caller", r, err)
	}
	if r, err := client.AcceptClock(t.Context(), &clusterpb.AcceptClockRequest{Check: true}); err != nil || !r.GetHeld() {
		t.Errorf("accept clock: %v, %v", r, err)
	}
	renew := &nodepb.RenewLeasesRequest{Renewals: []*nodepb.Renewal{{}, {}}}
	if r, err := client.RenewLeases(t.Context(), renew); err != nil || len(r.GetGranted()) != 2 {
		t.Errorf("renew: %v, %v", r, err)
	}
	if r, err := client.RemoveNode(t.Context(), &nodepb.RemoveNodeRequest{NodeId: "n3"}); err != nil || r.GetIndex() != 18 || p.removed != "n3" {
		t.Errorf("remove: %v, %v", r, err)
	}
	output, err := client.JobOutput(t.Context(), &nodepb.JobOutputRequest{Fence: &deploymentpb.Fence{JobId: "job"}, Offset: 5})
	must.NoError(t, err)
	if r, err := output.Recv(); err != nil || string(r.GetData()) != "job" || r.GetOffset() != 5 || !r.GetEnded() {
		t.Errorf("job output: %v, %v", r, err)
	}

	p.leader = false
	if _, err := client.Apply(t.Context(), apply); !errs.Is(errs.FromStatus(err), errs.Unavailable) {
		t.Errorf("apply on a follower: %v", err)
	}
	if _, err := client.RenewLeases(t.Context(), renew); !errs.Is(errs.FromStatus(err), errs.Unavailable) {
		t.Errorf("renew on a follower: %v", err)
	}
}

func TestRowsThatDoNotFitIntoAnAnswerAreLeftOut(t *testing.T) {
	f := rpctest.New(t)
	p := &parts{leader: true, rows: &commandpb.Rows{Deployment: &deploymentpb.Deployment{Data: make([]byte, 1<<20)}}}
	client := nodepb.NewNodeServiceClient(f.Serve(node.New(node.Config{Consensus: p})).DialNode(ids.New()))
	answer, err := client.Apply(t.Context(), &nodepb.ApplyRequest{Commands: make([]*commandpb.Command, 128)})
	must.NoError(t, err)
	with := 0
	for _, result := range answer.GetResults() {
		if result.GetRows() != nil {
			with++
		}
	}
	if with != 3 || len(answer.GetResults()) != 128 {
		t.Errorf("%d of %d results have their rows of 1 MiB, want 3 of 128", with, len(answer.GetResults()))
	}
}

func TestExecBeginsWithOpen(t *testing.T) {
	f := rpctest.New(t)
	server := f.Serve(node.New(node.Config{}))
	stream, err := nodepb.NewNodeServiceClient(server.DialNode(ids.New())).Exec(t.Context())
	must.NoError(t, err)
	must.NoError(t, stream.Send(&execpb.Input{Kind: &execpb.Input_Close{Close: true}}))
	if _, err := stream.Recv(); !errs.Is(errs.FromStatus(err), errs.Invalid) {
		t.Errorf("ended with %v", err)
	}
}
