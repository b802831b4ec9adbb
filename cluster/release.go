package cluster

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"waypoint/api/versionpb"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/errs"
	"waypoint/protocol"
)

// checkStoredRelease checks that this build can open a data directory that was last written by the release
// in last. Nothing has been opened or changed yet, so that release still works after an error.
func checkStoredRelease(dir *datadir.Dir, last string, own *versionpb.Build) error {
	if last == "" { // This is the first start.
		return nil
	}
	err := protocol.CheckStoredData(&versionpb.Build{Release: last}, own)
	if err != nil && protocol.CompareReleases(last, own.GetRelease()) > 0 {
		return errs.New(errs.Conflict, "data directory %s: %w; "+
			"while other servers still run release %s, this one can also return to it as a new node: "+
			"remove it from the cluster and join again with an empty data directory",
			dir.Path(), err, own.GetRelease())
	}
	if err != nil {
		return errs.New(errs.Conflict, "data directory %s: %w", dir.Path(), err)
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
