package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"waypoint/api/versionpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/membership"
	"waypoint/cluster/peers"
	"waypoint/cluster/raftstore"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/protocol"
)

// A node has these addresses unless it is given others.
const (
	defaultListen = ":9701"
	defaultGossip = ":9703"
)

// Ports are the addresses of the ports that a node serves besides those of the API and gossip.
type Ports = datadir.Ports

// Config configures a node. Empty addresses, name, profile and snapshots
// default to those of the node's last start.
type Config struct {
	DataDir         string
	Name            string // for display, unique in the cluster; default: the host's name
	ListenAddr      string // address of the API and Raft; default ":9701"; port 0 picks a free port
	AdvertiseAddr   string // host:port that others dial; default: the bound address
	GossipAddr      string // default ":9703"; port 0 picks a free port
	GossipAdvertise string
	// RetryJoin are addresses of other nodes' APIs, with commas between them. The node tries them as long as
	// members are missing, because all members may have new addresses.
	RetryJoin string
	Ports     Ports  // served by the caller; this package only remembers them for the next start
	Profile   string // "lan" (default) or "wan"
	LogStore  string // one of raftstore.Kinds; default: the kind in the data directory

	// SnapshotAfter is the number of log entries after which a snapshot is taken.
	SnapshotAfter uint64
	// SnapshotEvery is the shortest time between two checks of that number.
	SnapshotEvery time.Duration

	Build  *versionpb.Build
	Logger hclog.Logger

	// Store is the state, and FSM applies commands to it. Bootstrap and
	// Join need neither.
	Store *state.Store
	FSM   consensus.StateMachine

	// BeforeLeave is called when the node leaves, after leadership was transferred and
	// before anything stops: sessions move to other nodes meanwhile. It should return
	// when its context ends.
	BeforeLeave func(ctx context.Context)
	// Fatal is called with an error after which the process must exit, such as a
	// failed fsync. Run then returns the same error if it can still return. Fatal
	// must not block.
	Fatal func(error)
	// Tuning replaces the profile's timers if it is set.
	Tuning *Tuning

	// dial replaces the network in tests.
	dial func(addr string, limit time.Duration) (net.Conn, error)
	// clock replaces this node's clock in tests, and synchronized the kernel's opinion of it.
	clock        func() time.Time
	synchronized func() bool
}

// Tuning holds the timers and limits of a profile.
type Tuning struct {
	Consensus  consensus.Tuning
	Membership membership.Tuning
	Gossip     string // profile of the gossip: "lan", "wan" or "local"
	// Probe is the time between two checks that another node still answers.
	Probe time.Duration
	// Leave limits how long stopping takes. It must be longer than Consensus.IO, which is how long
	// Raft waits for a peer that is down.
	Leave time.Duration
	// BeforeLeave limits how long Config.BeforeLeave takes.
	BeforeLeave time.Duration
}

// LAN returns the timers for nodes that are close to each other.
func LAN() Tuning {
	return Tuning{
		Consensus: consensus.Tuning{
			Heartbeat: 300 * time.Millisecond,
			Election:  300 * time.Millisecond,
			Lease:     250 * time.Millisecond,
			Commit:    20 * time.Millisecond,
			IO:        5 * time.Second,
			Confirm:   time.Second,
			Disk:      10 * time.Second,
			Clocks:    5 * time.Second,

			SnapshotAfter: 16384,
			SnapshotEvery: 2 * time.Minute,
			TrailingLogs:  16384,
		},
		Membership: membership.Tuning{
			Reconcile: 500 * time.Millisecond,
			Promote:   2 * time.Second,
			LostGrace: 5 * time.Second,
			NoLeader:  1500 * time.Millisecond,
			DeadAfter: 72 * time.Hour,
		},
		Gossip:      "lan",
		Probe:       protocol.ProbeInterval,
		Leave:       8 * time.Second,
		BeforeLeave: 15 * time.Second,
	}
}

// WAN returns the timers for nodes in different places, and for slow machines.
func WAN() Tuning {
	t := LAN()
	c := &t.Consensus
	c.Heartbeat = time.Second
	c.Election = time.Second
	c.Lease = 750 * time.Millisecond
	c.Commit = 50 * time.Millisecond
	c.IO = 10 * time.Second
	c.Confirm = 3 * time.Second
	t.Membership.NoLeader = 5 * time.Second
	t.Probe = 2 * protocol.ProbeInterval
	t.Leave = 15 * time.Second
	t.Gossip = "wan"
	return t
}

func (c *Config) tuning() (Tuning, error) {
	if c.Tuning != nil {
		return *c.Tuning, nil
	}
	t, err := c.timers()
	t.Consensus.SnapshotAfter = cmp.Or(c.SnapshotAfter, t.Consensus.SnapshotAfter)
	t.Consensus.SnapshotEvery = cmp.Or(c.SnapshotEvery, t.Consensus.SnapshotEvery)
	return t, err
}

// CheckRetryJoin returns an error that says what is wrong with a value of Config.RetryJoin.
func CheckRetryJoin(text string) error { return peers.CheckRetryJoin(text) }

// timers returns the timers of the configured profile.
func (c *Config) timers() (Tuning, error) {
	switch c.Profile {
	case "", "lan":
		return LAN(), nil
	case "wan":
		return WAN(), nil
	}
	return Tuning{}, errs.New(errs.Invalid, "profile %q: it must be lan or wan", c.Profile)
}

// setDefaults sets the defaults for a new node.
func (c *Config) setDefaults() error {
	if c.DataDir == "" {
		return errs.New(errs.Invalid, "a data directory is needed")
	}
	if c.Build.GetRanges().GetNode() == nil {
		return errs.New(errs.Invalid, "the build speaks no node protocol")
	}
	if c.Logger == nil {
		c.Logger = hclog.NewNullLogger()
	}
	if c.LogStore != "" && !slices.Contains(raftstore.Kinds(), c.LogStore) {
		return errs.New(errs.Invalid, "log store %q: it must be one of %q", c.LogStore, raftstore.Kinds())
	}
	if c.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("find a name for the node: %w", err)
		}
		c.Name = name
	}
	if c.dial == nil {
		c.dial = func(addr string, limit time.Duration) (net.Conn, error) {
			return net.DialTimeout("tcp", addr, limit)
		}
	}
	if len(c.Name) > membership.MaxName {
		return errs.New(errs.Invalid, "the node's name has %d bytes; at most %d", len(c.Name), membership.MaxName)
	}
	_, err := c.tuning()
	return err
}

// setFromLastStart sets empty fields to their values at the last start.
func (c *Config) setFromLastStart(last datadir.Configured, name string) {
	c.Name = cmp.Or(c.Name, name)
	c.ListenAddr = cmp.Or(c.ListenAddr, last.Listen, defaultListen)
	c.AdvertiseAddr = cmp.Or(c.AdvertiseAddr, last.Advertise)
	c.GossipAddr = cmp.Or(c.GossipAddr, last.Gossip, defaultGossip)
	c.GossipAdvertise = cmp.Or(c.GossipAdvertise, last.GossipAdvertise)
	c.RetryJoin = cmp.Or(c.RetryJoin, last.RetryJoin)
	c.Ports.HTTP = cmp.Or(c.Ports.HTTP, last.HTTP)
	c.Ports.URL = cmp.Or(c.Ports.URL, last.URL)
	c.Ports.URLHTTP = cmp.Or(c.Ports.URLHTTP, last.URLHTTP)
	c.Ports.URLProxies = cmp.Or(c.Ports.URLProxies, last.URLProxies)
	c.Ports.DNS = cmp.Or(c.Ports.DNS, last.DNS)
	c.Ports.PublicAddrs = cmp.Or(c.Ports.PublicAddrs, last.PublicAddrs)
	c.Profile = cmp.Or(c.Profile, last.Profile)
	c.SnapshotAfter = cmp.Or(c.SnapshotAfter, last.SnapshotAfter)
	c.SnapshotEvery = cmp.Or(c.SnapshotEvery, last.SnapshotEvery)
}

// configured returns the settings that the next start uses by default.
func (c *Config) configured() datadir.Configured {
	return datadir.Configured{
		Listen:          c.ListenAddr,
		Advertise:       c.AdvertiseAddr,
		Gossip:          c.GossipAddr,
		GossipAdvertise: c.GossipAdvertise,
		RetryJoin:       c.RetryJoin,
		Ports:           c.Ports,
		Profile:         c.Profile,
		SnapshotAfter:   c.SnapshotAfter,
		SnapshotEvery:   c.SnapshotEvery,
	}
}
