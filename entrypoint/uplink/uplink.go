// Package uplink keeps an instance attached to a node of the cluster, its home
// node: it receives configurations, restart grants and exec sessions, and sends
// log lines, the state of the child and its CPU and memory. When the home node fails or
// asks it to move, it attaches to another one.
//
// Nothing in it may block the application or end it. It must not know what is done
// with what it receives.
package uplink

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"waypoint/api/entrypointpb"
	"waypoint/client"
	"waypoint/internal/ids"
	"waypoint/internal/splice"
	"waypoint/version"
)

// Config says which cluster to attach to.
type Config struct {
	Addrs    []string
	CA       string
	Token    string
	Machine  string // name of the machine that the instance runs on, or "" if unknown
	LogBytes int    // how many bytes of log lines are kept until they are sent
	Logger   hclog.Logger
	Network  Network
	CanSleep bool // see entrypointpb.Hello
}

// Network says where the instance is.
type Network struct {
	Name, Address string                                                   // see entrypointpb.Hello
	Dial          func(ctx context.Context, addr string) (net.Conn, error) // see client.Config
	Discover      func() []string                                          // see client.Config
}

// ExecSessions are the exec sessions that the home node asks for.
type ExecSessions interface {
	// Open starts or resumes a session in the background. The session's streams
	// use ctx.
	Open(ctx context.Context, id string)
	// SetVariables sets the configuration's variables for the sessions that are
	// opened afterwards.
	SetVariables(vars []*entrypointpb.EnvVar)
}

// Tunnels are the connections that nodes ask for to ports of the application.
type Tunnels interface {
	// Open opens a connection in the background, which ends with ctx. If the node in the order cannot be reached,
	// the connection may go through the node at the address home.
	Open(ctx context.Context, order *entrypointpb.Connect, home string)
}

// Uplink is the connection of an instance to the cluster.
type Uplink struct {
	Log             *LogBuffer                 // lines to send
	Configs         chan *entrypointpb.Config  // one slot that holds the newest
	RestartGrants   chan *entrypointpb.Restart // one slot that holds the newest
	RequestsDrained chan struct{}              // one slot: a child that is stopping has no more requests
	Names           chan *entrypointpb.Names   // one slot that holds the newest
	Sleep           chan *entrypointpb.Sleep   // one slot that holds the newest

	client     *client.Client
	api        entrypointpb.EntrypointClient
	home       *attachClient
	instanceID string
	hostname   string
	network    Network
	machine    string
	sessions   ExecSessions
	tunnels    Tunnels
	running    context.Context // Run's context, because tunnels outlive the stream that asks for them

	mu    sync.Mutex
	state state

	goodbye      chan *entrypointpb.Goodbye // one slot
	goodbyeTaken chan struct{}              // closed when a node has received everything
}

// state is what the hello of the next attach says.
type state struct {
	canSleep        bool
	attached        bool // the instance has been attached at least once
	drainsRequests  bool // the last home node answers on Uplink.RequestsDrained
	have            *entrypointpb.HaveConfig
	haveGeneration  uint64 // generation of the attach that brought the configuration in have
	welcomed        uint64 // generation of the newest attach
	namesGeneration uint64 // generation of the attach that brought the newest names
	child           *entrypointpb.ChildState
	usage           *entrypointpb.Usage // nil until the first reading
	childChanged    chan struct{}       // closed when child or usage changes
}

// New checks the configuration and returns an uplink that is not attached yet.
func New(cfg Config) (*Uplink, error) {
	c, err := client.New(client.Config{
		Addrs:    cfg.Addrs,
		CA:       cfg.CA,
		Token:    cfg.Token,
		Spread:   true,
		Logger:   cfg.Logger,
		Dial:     cfg.Network.Dial,
		Discover: cfg.Network.Discover,
	})
	if err != nil {
		return nil, err
	}
	hostname, err := os.Hostname()
	if err != nil {
		hostname = "unknown"
	}
	u := &Uplink{
		Log:             NewLogBuffer(cfg.LogBytes),
		Configs:         make(chan *entrypointpb.Config, 1),
		RestartGrants:   make(chan *entrypointpb.Restart, 1),
		RequestsDrained: make(chan struct{}, 1),
		Names:           make(chan *entrypointpb.Names, 1),
		Sleep:           make(chan *entrypointpb.Sleep, 1),
		client:          c,
		api:             entrypointpb.NewEntrypointClient(c.Conn()),
		instanceID:      ids.New(),
		hostname:        hostname,
		network:         cfg.Network,
		machine:         cfg.Machine,
		state: state{
			canSleep:     cfg.CanSleep,
			child:        &entrypointpb.ChildState{},
			childChanged: make(chan struct{}),
		},
		goodbye:      make(chan *entrypointpb.Goodbye, 1),
		goodbyeTaken: make(chan struct{}),
	}
	u.home = u.newAttachClient(cfg.Logger)
	return u, nil
}

// API returns the service that the instance is attached to.
func (u *Uplink) API() entrypointpb.EntrypointClient { return u.api }

// Dial opens a TLS connection of its own to a server of the cluster.
func (u *Uplink) Dial(ctx context.Context, addr, alpn string) (splice.Conn, error) {
	return u.client.DialTLS(ctx, addr, alpn)
}

// InstanceID returns the id of this instance.
func (u *Uplink) InstanceID() string { return u.instanceID }

// Run stays attached until ctx ends or a node has received the goodbye. A panic
// costs the connection, not the application.
func (u *Uplink) Run(ctx context.Context, sessions ExecSessions, tunnels Tunnels) {
	u.sessions = sessions
	u.tunnels = tunnels
	u.running = ctx
	_ = u.home.Run(ctx) // no error is permanent
}

// Report sets the state of the child that is sent to the cluster. It does not
// block.
func (u *Uplink) Report(child *entrypointpb.ChildState) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.setChild(child, u.state.child.GetLostNames())
}

// ReportLostNames is Report for the names of apps that the container engine has lost.
func (u *Uplink) ReportLostNames(names []string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.setChild(u.state.child, names)
}

// setChild leaves its arguments alone, which a stream may be sending. The caller holds mu.
func (u *Uplink) setChild(child *entrypointpb.ChildState, lostNames []string) {
	u.state.child = &entrypointpb.ChildState{LostNames: lostNames}
	if child != nil {
		u.state.child = proto.CloneOf(child)
		u.state.child.LostNames = lostNames
	}
	u.notify()
}

// ReportUsage is Report for the CPU and memory of the instance.
func (u *Uplink) ReportUsage(usage *entrypointpb.Usage) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.state.usage = usage
	u.notify()
}

// notify wakes the streams. The caller holds mu.
func (u *Uplink) notify() {
	close(u.state.childChanged)
	u.state.childChanged = make(chan struct{})
}

// CanDrainRequests reports whether the home node will announce on RequestsDrained that a stopping child has no more
// requests.
func (u *Uplink) CanDrainRequests() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state.drainsRequests && u.home.Attached()
}

// childState returns the newest reports and a channel that is closed when there is a
// newer one.
func (u *Uplink) childState() (*entrypointpb.ChildState, *entrypointpb.Usage, <-chan struct{}) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state.child, u.state.usage, u.state.childChanged
}

// hello returns the first message of an attach.
func (u *Uplink) hello(generation uint64) *entrypointpb.Hello {
	first, last := u.Log.ring.Bounds()
	u.mu.Lock()
	defer u.mu.Unlock()
	return &entrypointpb.Hello{
		InstanceId: u.instanceID,
		Generation: generation,
		Build:      version.Build(),
		Host:       u.hostname,
		Machine:    u.machine,
		Child:      u.state.child,
		Have:       u.state.have,
		FirstSeq:   first,
		LastSeq:    last,
		Network:    u.network.Name,
		Address:    u.network.Address,
		CanSleep:   u.state.canSleep,
	}
}

// handleConfig passes on a configuration. While two streams are open, the stream of a node that lags behind may
// bring an older configuration, which is dropped. Exec sessions have the new variables before the next message is
// handled, so no session starts with a configuration older than its order.
func (u *Uplink) handleConfig(config *entrypointpb.Config, generation uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if have := u.state.have; have != nil {
		sameEpoch := config.GetEpoch() == have.GetEpoch()
		if sameEpoch && config.GetIndex() < have.GetIndex() || !sameEpoch && generation < u.state.haveGeneration {
			return
		}
	}
	u.state.have = &entrypointpb.HaveConfig{Epoch: config.GetEpoch(), Index: config.GetIndex(), Hash: config.GetHash()}
	u.state.haveGeneration = generation
	u.sessions.SetVariables(config.GetVariables())
	replace(u.Configs, config)
}

// handleNames passes on names, unless they come from a stream that is being replaced.
func (u *Uplink) handleNames(names *entrypointpb.Names, generation uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if generation >= u.state.namesGeneration {
		u.state.namesGeneration = generation
		replace(u.Names, names)
	}
}

// NamesCurrent reports whether the newest names are from the home node. Nodes of release 0.1 send no names.
func (u *Uplink) NamesCurrent() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state.namesGeneration >= u.state.welcomed && u.home.Attached()
}

// Attached reports whether the instance has a home node now.
func (u *Uplink) Attached() bool { return u.home.Attached() }

// handleSleep passes on an order to sleep or to wake, unless it comes from a stream that is being replaced.
func (u *Uplink) handleSleep(order *entrypointpb.Sleep, generation uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if generation >= u.state.welcomed {
		replace(u.Sleep, order)
	}
}

func (u *Uplink) handleRestartGrant(grant *entrypointpb.Restart) {
	u.mu.Lock()
	defer u.mu.Unlock()
	replace(u.RestartGrants, grant)
}

// replace puts a value into a slot, in place of one that was not taken yet. Only one goroutine at a time may call it
// for a slot.
func replace[T any](slot chan T, value T) {
	for {
		select {
		case slot <- value:
			return
		default:
		}
		select {
		case <-slot:
		default:
		}
	}
}

// Finish sends the remaining log lines and the goodbye. It waits until a node has
// them, but no longer than limit, and not at all if there never was a home node.
func (u *Uplink) Finish(bye *entrypointpb.Goodbye, limit time.Duration) {
	u.Log.ring.Close()
	u.goodbye <- bye
	u.mu.Lock()
	attached := u.state.attached
	u.mu.Unlock()
	if !attached {
		return
	}
	select {
	case <-u.goodbyeTaken:
	case <-time.After(limit):
	}
}

// Close closes the connection.
func (u *Uplink) Close() { _ = u.client.Close() }
