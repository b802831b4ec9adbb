package agent

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"

	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/headtail"
	rpccluster "waypoint/rpc/cluster"
	"waypoint/rpc/debug"
	rpcnode "waypoint/rpc/node"
)

// newDebugService makes the service that describes this node for a bug report. The log may be nil.
func (a *Agent) newDebugService(servers *rpccluster.Service, local rpcnode.Local, log *headtail.Buffer) *debug.Service {
	status := func(context.Context) (*nodepb.StatusResponse, error) {
		status := local.Status()
		status.Vitals = local.Vitals()
		return status, nil
	}
	members := func(ctx context.Context) (*clusterpb.MembersResponse, error) { return servers.Members(ctx, nil) }
	peers := func(ctx context.Context) (*clusterpb.RaftPeersResponse, error) { return servers.RaftPeers(ctx, nil) }

	return debug.New(debug.Config{
		NodeID: a.cluster.Self.GetId(),
		Peer:   a.cluster.Peers.Peer,
		Sources: []debug.Source{
			debug.JSON("status.json", status),
			debug.JSON("members.json", members),
			debug.JSON("raft.json", peers),
			// This is a closure because the metrics are made after the services.
			{Name: "metrics.txt", Write: func(_ context.Context, w io.Writer) error { return a.http.metrics.Write(w) }},
			{Name: "log.txt", Write: func(_ context.Context, w io.Writer) error { return writeLog(w, log) }},
		},
	})
}

// writeLog writes whole lines only, because the rest of a secret could not be told from other text.
func writeLog(w io.Writer, log *headtail.Buffer) error {
	if log == nil {
		return errs.New(errs.NotFound, "this server keeps no log")
	}
	text, isTruncated := log.Bytes(math.MaxInt)
	if !isTruncated {
		_, err := w.Write(text)
		return err
	}

	head, tail := text[:len(text)/2], text[len(text)/2:]
	head = head[:bytes.LastIndexByte(head, '\n')+1]
	_, tail, _ = bytes.Cut(tail, []byte("\n"))
	_, err := fmt.Fprintf(w, "%s[Lines are left out here.]\n%s", head, tail)
	return err
}
