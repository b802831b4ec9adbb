package membership

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"waypoint/api/nodepb"
	"waypoint/cluster/gossip"
	"waypoint/errs"
	"waypoint/protocol"
)

const (
	// strangersEvery is the time between two searches for nodes that are not members.
	strangersEvery = time.Second
	// searchEvery replaces strangersEvery right after a start, while this node may not lead yet.
	searchEvery = 50 * time.Millisecond
	// searchLimit is how long after a start this node may lead even if its search has not ended,
	// because a host that is off never answers.
	searchLimit = time.Second
	// strangerTimeout limits one question to a node that is not a member.
	strangerTimeout = 2 * time.Second
	// askAgain is how long the answer of such a node counts.
	askAgain = 30 * time.Second
	// probeEvery is the time between two attempts to reach missing members.
	probeEvery = 5 * time.Second
	// This node logs that it is alone after aloneFirst attempts in which no other member has responded,
	// and then after every aloneAgain attempts.
	aloneFirst = 3
	aloneAgain = 12
)

// ErrReplaced ends a node whose cluster goes on without it from a newer epoch.
var ErrReplaced = errors.New("the cluster was recovered without this node, " +
	"whose data is from before that and is not used any more; to use its host again, " +
	"start a node with an empty data directory and a new join token (\"waypoint server join-token\")")

// replacementDetector checks whether the cluster was recovered or restored without this
// node. Together with other nodes that were lost and have come back, this node could otherwise form
// a quorum of the old cluster.
//
// No node of the recovered cluster has an id from before, so old and new nodes do not
// meet as Raft peers. They meet in the gossip or, if the gossip key was replaced since, at the
// addresses of lost nodes. Such a meeting is only a hint: the other node must prove with its
// certificate that it belongs to the cluster, refuse this node, and have a newer epoch.
//
// If the other node has the same epoch, this node was removed. So were all members that this node knows,
// which is why removalDetector, which asks only those members, does not find it out.
type replacementDetector struct {
	cfg      *Config
	probed   atomic.Bool          // set once probe has tried all members
	asked    map[string]time.Time // when each node that is not a member last answered
	searched chan struct{}        // closed when the search after the start has found no replacement
}

// run returns ErrReplaced or ErrRemoved when the cluster goes on without this node, or nil when ctx ends.
func (d *replacementDetector) run(ctx context.Context) error {
	tick := time.NewTicker(searchEvery)
	defer tick.Stop()
	started := time.Now()
	searching := true
	for {
		triedAll := d.cfg.Gossip.Joined() && d.probed.Load()
		for _, id := range d.strangers(time.Now()) {
			if err := d.ask(ctx, id); err != nil {
				return err
			}
		}
		searchDone := triedAll && len(d.strangers(time.Now())) == 0
		if searching && (searchDone || time.Since(started) > searchLimit) {
			searching = false
			close(d.searched)
			tick.Reset(strangersEvery)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// probe tries to reach the members that are missing from the gossip, until ctx ends.
func (d *replacementDetector) probe(ctx context.Context) error {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for alone := 1; ; alone++ {
		if d.probeMissing(ctx) {
			alone = 0
		} else if alone%aloneAgain == aloneFirst {
			d.reportAlone()
		}
		d.probed.Store(true)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// probeMissing tries once to reach the members that are missing from the gossip. It returns false
// if there are other members and none has responded.
func (d *replacementDetector) probeMissing(ctx context.Context) bool {
	var probing sync.WaitGroup
	var responded atomic.Bool
	others := d.cfg.Peers.Others()
	missing := slices.DeleteFunc(slices.Clone(others), func(id string) bool {
		return d.cfg.Gossip.State(id) == gossip.Alive
	})
	for _, id := range missing {
		probing.Go(func() {
			if d.cfg.Peers.Probe(id, strangerTimeout) {
				responded.Store(true)
			}
		})
	}
	if len(missing) > 0 {
		probing.Go(func() { d.cfg.Peers.Search(ctx, strangerTimeout) })
	}
	probing.Wait()
	return len(missing) < len(others) || len(others) == 0 || responded.Load()
}

// reportAlone says what to do if the others have new addresses.
func (d *replacementDetector) reportAlone() {
	var tried []string
	for _, addr := range d.cfg.Addresses.Peers {
		tried = append(tried, addr.Addr)
	}
	d.cfg.Logger.Warn("no other server of the cluster responds. If they run, but have new addresses, "+
		"start this one with -retry-join=ADDRESS, the new address of any of them",
		"last_addresses", strings.Join(tried, ", "))
}

// strangers returns the nodes that this node has met, that are not members as far as it
// knows, and that have not answered lately.
func (d *replacementDetector) strangers(now time.Time) (ids []string) {
	maps.DeleteFunc(d.asked, func(_ string, at time.Time) bool { return now.Sub(at) > askAgain })
	members := d.cfg.Peers.Others()
	for _, id := range append(d.cfg.Gossip.Alive(), d.cfg.Peers.Found()...) {
		if _, asked := d.asked[id]; !asked && !slices.Contains(members, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// ask asks another node whether this node is a member. It returns the error with which this node must end, or nil.
func (d *replacementDetector) ask(ctx context.Context, id string) error {
	conn, err := d.cfg.Peers.Peer(id)
	if err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, strangerTimeout)
	defer cancel()
	var trailer metadata.MD
	_, err = nodepb.NewNodeServiceClient(conn).Confirm(ctx, &nodepb.ConfirmRequest{}, grpc.Trailer(&trailer))
	if err != nil && !errs.Is(errs.FromStatus(err), errs.Unauthenticated) {
		return nil // The other node may know more later.
	}
	values := trailer.Get(protocol.HeaderIndex)
	if err == nil || len(values) == 0 {
		d.asked[id] = time.Now()
		return nil
	}
	theirs, _, malformed := protocol.DecodeIndex(values[0])
	if malformed == nil && theirs == "" {
		return nil // The other node has not loaded its state yet.
	}
	d.asked[id] = time.Now()
	known, _ := d.cfg.Store.Index()
	ours := max(known, d.cfg.Epoch)
	node := d.cfg.Gossip.Node(id)
	switch {
	case malformed != nil || ours == "":
		return nil
	case theirs == ours:
		d.cfg.Logger.Error("this node is no longer a member, according to another node", "node", id)
		return ErrRemoved
	case theirs > ours:
		d.cfg.Logger.Error("the cluster was recovered without this node", "by", node.GetName(), "addr", node.GetAddr())
		return ErrReplaced
	default:
		d.cfg.Logger.Warn("a node from before the cluster was recovered is running: "+
			"it is refused and exits; wipe its data directory", "name", node.GetName(), "addr", node.GetAddr())
	}
	return nil
}
