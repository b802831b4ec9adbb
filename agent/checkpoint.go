package agent

import (
	"context"
	"fmt"
	"io"

	"google.golang.org/grpc"

	"waypoint/api/execpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/api/nodepb"
	"waypoint/client/exec"
	"waypoint/internal/headtail"
	"waypoint/internal/link"
	"waypoint/rpc/call"
	"waypoint/rpc/checkpoint"
)

// newCheckpointService returns the service that takes checkpoints.
func newCheckpointService(a *Agent, replicated *call.State) *checkpoint.Service {
	return checkpoint.New(checkpoint.Config{
		State: replicated,
		Link:  a.linkTo,
		Exec: func(ctx context.Context, open *execpb.Open, stdin io.Reader, stdout io.Writer) error {
			home := homeNode{agent: a, instanceID: open.GetInstanceId()}
			const maxStderr = 512
			stderr := headtail.New(maxStderr)
			code, err := exec.Run(ctx, home, exec.Config{Open: open, Stdin: stdin, Stdout: stdout, Stderr: stderr})
			if err == nil && code != 0 {
				text, _ := stderr.Bytes(maxStderr)
				return fmt.Errorf("exited with code %d: %q", code, text)
			}
			return err
		},
		Now: a.cluster.Consensus.Clock.Now,
	})
}

// linkTo returns a client for the service of a machine. It shares the edge's connections.
func (a *Agent) linkTo(m *machinepb.Machine) (linkpb.LinkServiceClient, error) {
	return a.links.Client(link.Target{Addr: m.GetAddr(), Key: m.GetFacts().GetStore().GetKey()})
}

// homeNode starts exec sessions at the home node of an instance, with the rights of this node. Of the methods of its
// interface, it has only Start.
type homeNode struct {
	execpb.ExecClient
	agent      *Agent
	instanceID string
}

// Start implements execpb.ExecClient.
func (h homeNode) Start(ctx context.Context, options ...grpc.CallOption) (execpb.Exec_StartClient, error) {
	conn, err := h.agent.cluster.Peers.Peer(h.agent.node.Store.Read().Instance(h.instanceID).GetNodeId())
	if err != nil {
		return nil, err
	}
	return nodepb.NewNodeServiceClient(conn).Exec(ctx, options...)
}
