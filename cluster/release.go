package cluster

import (
	"context"
	"net"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/protocol"
)

// checkStoredRelease checks that this build can open a data directory that is marked with the release
// in last. Nothing has been opened or changed yet, so that release still works after an error.
func checkStoredRelease(dir *datadir.Dir, last string, own *versionpb.Build) error {
	if last == "" { // The node is new, or has joined during a probation.
		return nil
	}
	if err := protocol.CheckStoredData(&versionpb.Build{Release: last}, own); err != nil {
		return errs.New(errs.Conflict, "data directory %s: %w", dir.Path(), err)
	}
	return nil
}

// releaseMark is the release in a data directory, which keeps earlier releases from opening it.
type releaseMark struct {
	dir *datadir.Dir

	mu   sync.Mutex
	node datadir.Node
}

// MarkRelease keeps all earlier releases from opening the data directory.
func (c *Cluster) MarkRelease() error {
	c.mark.mu.Lock()
	defer c.mark.mu.Unlock()

	// After a failure, the next call must write again.
	node := c.mark.node
	if err := c.mark.dir.SetRelease(&node, c.cfg.Build.GetRelease()); err != nil {
		return err
	}
	c.mark.node = node
	return nil
}

// markUnlessOnProbation marks the data directory before anything is written to it, unless the release may be on
// probation. Only the state can tell that, so markWhenFinal does the rest.
func (c *Cluster) markUnlessOnProbation(last string) error {
	if last == "" || protocol.CompareReleases(last, c.cfg.Build.GetPrevious()) == 0 {
		return nil
	}
	return c.MarkRelease()
}

// markWhenFinal marks the data directory once the cluster uses the node protocol of this release. If that ends a
// probation, it also takes a snapshot, so that no start has to replay the log of the previous release.
func (c *Cluster) markWhenFinal(ctx context.Context) error {
	select {
	case <-c.Membership.Ready():
	case <-ctx.Done():
		return nil
	}

	own := c.cfg.Build.GetRanges().GetNode().GetCurrent()
	hasWaited := c.cfg.Store.Meta().NodeVersion < own
	for meta := c.cfg.Store.Meta(); meta.NodeVersion < own; meta = c.cfg.Store.Meta() {
		if c.cfg.Store.WaitIndex(ctx, meta.Epoch, meta.Index+1) != nil {
			return nil
		}
	}

	if err := c.MarkRelease(); err != nil || !hasWaited {
		return err
	}
	if err := c.Consensus.Replica.Raft.Snapshot().Error(); err != nil {
		c.cfg.Logger.Warn("cannot take a snapshot after the upgrade, so the next regular one replaces it", "error", err)
	}
	return nil
}

// checkRunningReleases checks that no other server runs a release that is too old to run beside
// this node. It asks only the servers that were too old when this node stopped.
// A server that is stopped or has been upgraded since is no obstacle.
func (c *Cluster) checkRunningReleases(ctx context.Context, others []datadir.Peer) error {
	for _, other := range others {
		if c.checkPeerRelease(other.Release) == nil {
			continue
		}
		running := c.runningRelease(ctx, other)
		if err := c.checkPeerRelease(running); err != nil {
			return errs.New(errs.Conflict, "the server at %s is running release %s: %w", other.Addr, running, err)
		}
	}
	return nil
}

// checkPeerRelease checks that this build can run beside a server of an older release. A newer
// server does that check itself. An empty release is unknown.
func (c *Cluster) checkPeerRelease(release string) error {
	if release == "" || protocol.CompareReleases(release, c.cfg.Build.GetRelease()) >= 0 {
		return nil
	}
	return protocol.CheckServerStep(&versionpb.Build{Release: release}, c.cfg.Build)
}

// runningRelease asks another server for its release. It returns "" if the server does not respond.
func (c *Cluster) runningRelease(ctx context.Context, other datadir.Peer) string {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	conn, err := c.dialBeforeStart(other.ID, other.Addr)
	if err != nil {
		return ""
	}
	defer conn.Close()
	reply, err := versionpb.NewVersionClient(conn).Get(ctx, &versionpb.GetRequest{})
	if err != nil {
		return ""
	}
	return reply.GetBuild().GetRelease()
}

// dialBeforeStart returns a connection to the node with an ID at one address, for the checks that come before package peers.
func (c *Cluster) dialBeforeStart(nodeID, addr string) (*grpc.ClientConn, error) {
	creds := credentials.NewTLS(c.Identity.Client(nodeID, pki.ALPNGRPC))
	dial := func(context.Context, string) (net.Conn, error) { return c.cfg.dial(addr, answerLimit) }
	return grpc.NewClient("passthrough:///"+addr,
		grpc.WithNoProxy(), grpc.WithTransportCredentials(creds), grpc.WithContextDialer(dial))
}
