// Package gossip lets nodes find each other and notice that one is gone. No
// decision depends on it alone: Raft has the list of members, and gossip can be
// wrong.
package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
	"google.golang.org/protobuf/proto"

	"waypoint/api/clusterpb"
)

// State is the state of a node according to gossip.
type State string

// The states. Gossip has never had contact with an Unknown node.
const (
	Alive   State = "alive"
	Dead    State = "dead"
	Left    State = "left"
	Unknown State = "unknown"
)

// The first byte of a node's metadata; a clusterpb.Node follows.
const (
	staying = 0
	leaving = 1
)

const (
	// leaveTimeout limits how long a node waits until the others know that it leaves.
	leaveTimeout = 2 * time.Second
	// reclaimAfter is how long a node must have been dead before it may come back with another address.
	reclaimAfter = time.Second
	// streamTimeout limits one exchange with a node that does not answer.
	streamTimeout = 3 * time.Second
	// rejoinEvery is how often a node tries to reach members that are not alive.
	rejoinEvery = 5 * time.Second
)

// Config configures a node's part in gossip.
type Config struct {
	NodeID    string
	Bind      string // host:port; port 0 picks a free port
	Advertise string // host:port; default: the bound address
	Key       []byte // 32 bytes
	Profile   string // "lan", "wan" or "local"
	Logger    hclog.Logger
	// Changed is called when a node joined, left or changed. It must not block.
	Changed func()
}

// Gossip is this node's membership in the gossip.
type Gossip struct {
	id      string
	addr    string
	list    *memberlist.Memberlist
	logger  hclog.Logger
	changed func()
	joined  atomic.Bool // see Joined
	keys    *keys

	mu        sync.Mutex
	meta      []byte
	nodes     map[string]entry
	conflicts map[string]*clusterpb.Node // see Claim
	leavers   map[string]bool            // nodes that left and have not joined again

	stopMu  sync.Mutex // locked while leaving or stopping
	stopped bool
}

type entry struct {
	node  *clusterpb.Node
	state State
}

// Start listens for gossip and answers it. The node does not contact other nodes before Run.
func Start(cfg Config) (*Gossip, error) {
	g := &Gossip{
		id:        cfg.NodeID,
		logger:    cfg.Logger,
		changed:   cfg.Changed,
		meta:      []byte{staying},
		nodes:     make(map[string]entry),
		conflicts: make(map[string]*clusterpb.Node),
		leavers:   make(map[string]bool),
	}
	conf, err := settings(cfg)
	if err != nil {
		return nil, err
	}
	if g.keys, err = newKeys(cfg.Key); err != nil {
		return nil, fmt.Errorf("gossip key: %w", err)
	}
	conf.Keyring = g.keys.ring
	conf.Delegate = delegate{g}
	conf.Events = events{g}
	conf.Conflict = events{g}
	network, err := newLimitedTransport(conf)
	if err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w", cfg.Bind, err)
	}
	if conf.BindPort == 0 {
		conf.BindPort = network.GetAutoBindPort()
		conf.AdvertisePort = conf.BindPort
	}
	conf.Transport = network
	list, err := memberlist.Create(conf)
	if err != nil {
		return nil, fmt.Errorf("listen for gossip on %s: %w", cfg.Bind, errors.Join(err, network.Shutdown()))
	}
	g.list = list
	g.addr = hostPort(list.LocalNode())
	return g, nil
}

func settings(cfg Config) (*memberlist.Config, error) {
	conf := memberlist.DefaultLANConfig()
	switch cfg.Profile {
	case "wan":
		conf = memberlist.DefaultWANConfig()
	case "local":
		conf = memberlist.DefaultLocalConfig()
		conf.ProbeInterval = 500 * time.Millisecond
		conf.PushPullInterval = 2 * time.Second
		conf.GossipInterval = 50 * time.Millisecond
		conf.SuspicionMult = 4
	}
	var err error
	if conf.BindAddr, conf.BindPort, err = split(cfg.Bind); err != nil {
		return nil, fmt.Errorf("gossip address: %w", err)
	}
	conf.AdvertisePort = conf.BindPort
	if cfg.Advertise != "" {
		if conf.AdvertiseAddr, conf.AdvertisePort, err = resolved(cfg.Advertise); err != nil {
			return nil, fmt.Errorf("advertised gossip address: %w", err)
		}
	}
	conf.Name = cfg.NodeID
	conf.TCPTimeout = streamTimeout
	conf.EnableCompression = false // messages are small, and compressing one allocates 100 KiB
	conf.DeadNodeReclaimTime = reclaimAfter
	out := cfg.Logger.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true})
	conf.Logger = log.New(newLimitedLog(out, time.Now), "", 0)
	return conf, nil
}

func split(addr string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	if port, err = strconv.Atoi(text); err != nil {
		return "", 0, fmt.Errorf("port of %q: %w", addr, err)
	}
	host = cmp.Or(host, "0.0.0.0")
	return host, port, nil
}

// resolved is like split, but also looks up the host's name, because memberlist advertises
// only IP addresses.
func resolved(addr string) (host string, port int, err error) {
	if host, port, err = split(addr); err != nil {
		return "", 0, err
	}
	ip, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return "", 0, err
	}
	return ip.String(), port, nil
}

// Addr returns the address that is advertised.
func (g *Gossip) Addr() string { return g.addr }

func hostPort(n *memberlist.Node) string {
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// Announce sends information about this node to the others; id and gossip address
// need not be set. It must fit into 512 bytes. Announce waits up to a second until
// it is sent; if that takes longer, as while the others are starting too, they get
// it later.
func (g *Gossip) Announce(node *clusterpb.Node) error {
	meta, err := proto.MarshalOptions{}.MarshalAppend([]byte{staying}, node)
	if err != nil {
		return fmt.Errorf("encode gossip metadata: %w", err)
	}
	if len(meta) > memberlist.MetaMaxSize {
		return fmt.Errorf("gossip metadata: %d bytes are more than %d; shorten the node's name or addresses",
			len(meta), memberlist.MetaMaxSize)
	}
	g.mu.Lock()
	g.meta = meta
	g.mu.Unlock()
	if err := g.list.UpdateNode(time.Second); err != nil {
		g.logger.Debug("the announcement of this node is not sent yet", "cause", err)
	}
	return nil
}

// Run keeps this node joined to the others until ctx ends. It first tries every
// address that known returns, because the others may believe that this node is alive
// at its old address; after that, only the addresses of nodes that are not alive.
// The function known returns gossip addresses by node id.
func (g *Gossip) Run(ctx context.Context, known func() map[string]string) error {
	tick := time.NewTicker(rejoinEvery)
	defer tick.Stop()
	for all := true; ; all = false {
		g.keys.advance(time.Now())
		g.join(ctx, known(), all)
		g.joined.Store(true)
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

func (g *Gossip) join(ctx context.Context, known map[string]string, all bool) {
	for id, addr := range known {
		if ctx.Err() != nil {
			return
		}
		if id == g.id || addr == "" {
			continue
		}
		if !all && g.State(id) == Alive {
			continue
		}
		if _, err := g.list.Join([]string{addr}); err != nil {
			g.logger.Debug("cannot reach node by gossip", "node", id, "addr", addr, "error", err)
		}
	}
}

// Joined reports whether this node has tried to reach every known node since it started.
func (g *Gossip) Joined() bool { return g.joined.Load() }

// ReplaceKey changes the key that encrypts gossip. All nodes must be told at about the same
// time. Each node accepts both keys for a while, and uses the new key once the others accept it. A node
// that is alone uses the new key at once.
func (g *Gossip) ReplaceKey(key []byte) error {
	return g.keys.replace(key, len(g.Alive()) == 0, time.Now())
}

// Node returns a node's announcement with its gossip address, or nil if it is
// unknown. The caller must not change it.
func (g *Gossip) Node(id string) *clusterpb.Node {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.nodes[id].node
}

// Claim returns the announcement of a node with that id from a different address
// than the one where gossip believes it to be alive, or nil. A node that was killed
// and restarted at another address is found this way until the others notice that
// its old process is gone.
func (g *Gossip) Claim(id string) *clusterpb.Node {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.conflicts[id]
}

// Alive returns the ids of the other nodes that are alive, members or not.
func (g *Gossip) Alive() (ids []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, e := range g.nodes {
		if id != g.id && e.state == Alive {
			ids = append(ids, id)
		}
	}
	return ids
}

// State returns the state of a node.
func (g *Gossip) State(id string) State {
	g.mu.Lock()
	defer g.mu.Unlock()
	if e, ok := g.nodes[id]; ok {
		return e.state
	}
	return Unknown
}

// Leave tells the others that this node leaves, and stops. The library's own message
// is not enough: the others cannot tell it from a failure, and its datagrams may be
// lost when the sockets close. After Stop it does nothing.
func (g *Gossip) Leave() error {
	g.stopMu.Lock()
	defer g.stopMu.Unlock()
	if g.stopped {
		return nil
	}
	g.mu.Lock()
	g.meta = append([]byte{leaving}, g.meta[1:]...)
	g.mu.Unlock()
	sending := g.sendToAll([]byte(g.id))
	err := errors.Join(g.list.UpdateNode(leaveTimeout), g.list.Leave(leaveTimeout))
	sending.Wait()
	return errors.Join(err, g.stop())
}

// sendToAll sends a message to every live node, over a stream. A node that cannot be
// reached detects the failure itself.
func (g *Gossip) sendToAll(message []byte) *sync.WaitGroup {
	var sending sync.WaitGroup
	for _, n := range g.others() {
		sending.Go(func() {
			if err := g.list.SendReliable(n, message); err != nil {
				g.logger.Debug("cannot tell a node that this one leaves", "node", n.Name, "cause", err)
			}
		})
	}
	return &sending
}

// others returns the live nodes. The library has a list of them too, but changes its
// elements while they are read.
func (g *Gossip) others() []*memberlist.Node {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []*memberlist.Node
	for id, e := range g.nodes {
		host, port, err := split(e.node.GetGossipAddr())
		if id != g.id && e.state == Alive && err == nil {
			all = append(all, &memberlist.Node{Name: id, Addr: net.ParseIP(host), Port: uint16(port)})
		}
	}
	return all
}

// Stop stops without telling the others.
func (g *Gossip) Stop() error {
	g.stopMu.Lock()
	defer g.stopMu.Unlock()
	return g.stop()
}

func (g *Gossip) stop() error {
	g.stopped = true
	return g.list.Shutdown()
}

func (g *Gossip) set(n *memberlist.Node, state State) {
	if len(n.Meta) > 0 && n.Meta[0] == leaving {
		state = Left
	}
	node := g.read(n)
	g.mu.Lock()
	if state == Dead && g.leavers[n.Name] {
		state = Left
	}
	g.nodes[n.Name] = entry{node, state}
	if state == Alive {
		delete(g.leavers, n.Name)
		delete(g.conflicts, n.Name)
	}
	g.mu.Unlock()
	g.changed()
}

// read decodes a node's announcement.
func (g *Gossip) read(n *memberlist.Node) *clusterpb.Node {
	node := &clusterpb.Node{}
	if len(n.Meta) > 0 {
		if err := proto.Unmarshal(n.Meta[1:], node); err != nil {
			g.logger.Warn("cannot read a node's gossip metadata", "node", n.Name, "error", err)
		}
	}
	node.Id = n.Name
	node.GossipAddr = hostPort(n)
	return node
}

// events implements memberlist.EventDelegate and memberlist.ConflictDelegate.
type events struct{ g *Gossip }

func (e events) NotifyJoin(n *memberlist.Node)   { e.g.set(n, Alive) }
func (e events) NotifyUpdate(n *memberlist.Node) { e.g.set(n, Alive) }
func (e events) NotifyLeave(n *memberlist.Node)  { e.g.set(n, Dead) }

// NotifyConflict stores an announcement for a known node from another address.
func (e events) NotifyConflict(_, other *memberlist.Node) {
	if other.Name == e.g.id {
		return // The announcement is about this node.
	}
	node := e.g.read(other)
	e.g.mu.Lock()
	e.g.conflicts[other.Name] = node
	e.g.mu.Unlock()
	e.g.changed()
}

// delegate implements memberlist.Delegate: metadata and the messages of Leave.
type delegate struct{ g *Gossip }

func (d delegate) NodeMeta(int) []byte {
	d.g.mu.Lock()
	defer d.g.mu.Unlock()
	return d.g.meta
}

// NotifyMsg receives the id of a node that leaves.
func (d delegate) NotifyMsg(message []byte) {
	id := string(message)
	d.g.mu.Lock()
	e, known := d.g.nodes[id]
	if known {
		d.g.leavers[id] = true
		d.g.nodes[id] = entry{e.node, Left}
	}
	d.g.mu.Unlock()
	if known {
		d.g.changed()
	}
}

func (delegate) GetBroadcasts(int, int) [][]byte { return nil }
func (delegate) LocalState(bool) []byte          { return nil }
func (delegate) MergeRemoteState([]byte, bool)   {}
