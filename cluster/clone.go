package cluster

import (
	"cmp"
	"context"
	"sync"
	"time"

	"google.golang.org/grpc/metadata"

	"waypoint/api/nodepb"
	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/errs"
	"waypoint/protocol"
)

// cloneCheckLimit bounds each question of checkNotRunning. It delays a start for as long if another server is off.
const cloneCheckLimit = time.Second

// checkNotRunning refuses to start a node that already runs elsewhere, as after its virtual machine was copied. Both
// would vote and acknowledge entries under one ID, which can lose writes.
//
// The original is where this directory has last run. If the copy has started first, the other servers know where it is.
// This node does not listen yet, so whoever shows its key is another process.
func (c *Cluster) checkNotRunning(ctx context.Context, saved *datadir.Addresses) error {
	found := make([]error, len(saved.Peers)+1)
	var asking sync.WaitGroup
	asking.Go(func() { found[0] = c.checkNotRunningAt(ctx, saved.Self.Addr) })
	for i, other := range saved.Peers {
		asking.Go(func() {
			if addr := c.ownAddrKnownTo(ctx, other); addr != saved.Self.Addr {
				found[i+1] = c.checkNotRunningAt(ctx, addr)
			}
		})
	}
	asking.Wait()
	return cmp.Or(found...)
}

// checkNotRunningAt returns an error only if this node answers at an address, which may be empty.
func (c *Cluster) checkNotRunningAt(ctx context.Context, addr string) error {
	if addr == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cloneCheckLimit)
	defer cancel()
	conn, err := c.dialBeforeStart(c.Identity.NodeID, addr)
	if err != nil {
		return nil
	}
	defer conn.Close()

	if _, err := versionpb.NewVersionClient(conn).Get(ctx, &versionpb.GetRequest{}); err != nil {
		return nil
	}
	return errs.New(errs.Conflict, "node %s is already running at %s, so this data directory is a copy: "+
		"to make this machine another server, empty %s and join with a new name and a join token; "+
		"to move the node here, stop the other process first", c.cfg.Name, addr, c.cfg.DataDir)
}

// ownAddrKnownTo asks another server where this node has last started. It returns "" if the server does not say.
func (c *Cluster) ownAddrKnownTo(ctx context.Context, other datadir.Peer) string {
	ctx, cancel := context.WithTimeout(ctx, cloneCheckLimit)
	defer cancel()
	conn, err := c.dialBeforeStart(other.ID, other.Addr)
	if err != nil {
		return ""
	}
	defer conn.Close()

	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, protocol.EncodeRanges(c.cfg.Build.GetRanges()))
	reply, _ := nodepb.NewNodeServiceClient(conn).Confirm(ctx, &nodepb.ConfirmRequest{})
	return reply.GetCallerAddr()
}
