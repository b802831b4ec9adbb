package edge

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/portpb"
	"waypoint/fsm/state"
	"waypoint/internal/backoff"
	"waypoint/internal/task"
)

// portRetryInterval is the time after which a port that was in use, or a report that has failed, is tried again.
const portRetryInterval = 3 * time.Second

// PortsConfig is what Ports needs besides its edge.
type PortsConfig struct {
	// Host is the IP address to listen on. If it is empty, all addresses are used.
	Host string
	// Connect connects to a port of an instance. The connection must implement splice.Conn.
	Connect func(ctx context.Context, instance *deploymentpb.Instance, port uint32) (net.Conn, error)
	// Report records in the state on which ports this node listens.
	Report func(ctx context.Context, results []*commandpb.PortResult) error
}

// Ports listens on the TCP ports that apps own, and connects each client with a ready instance of the released version.
type Ports struct {
	edge   *Edge
	cfg    PortsConfig
	limits *connLimits

	leaving chan struct{} // closed by Shutdown
	leave   sync.Once
	ended   chan struct{} // closed when Run has returned

	// Only the goroutine of Run uses these fields.
	open    map[uint32]*portListener // by number
	serving task.WaitGroup
}

// portListener is a port of one app. If the port gets another owner, a new portListener replaces it.
type portListener struct {
	net.Listener
	claim   *portpb.Claim
	metrics *portMetrics
	// disconnect ends the port's connections.
	disconnect context.CancelFunc
}

// NewPorts returns ports that do not listen yet.
func NewPorts(e *Edge, cfg PortsConfig) *Ports {
	return &Ports{
		edge:    e,
		cfg:     cfg,
		limits:  newConnLimits(maxIdleClients()),
		leaving: make(chan struct{}),
		ended:   make(chan struct{}),
		open:    map[uint32]*portListener{},
	}
}

// Run follows the state until ctx ends, which also ends all connections. After Shutdown, it returns as soon as the
// last connection has ended.
func (p *Ports) Run(ctx context.Context) error {
	defer close(p.ended)
	for ctx.Err() == nil && !task.IsClosed(p.leaving) {
		changed := state.NewWatchSet()
		changed.Also(p.leaving)
		timeout := state.NoTimeout
		if !p.follow(ctx, p.edge.cfg.Store.Read().Watch(changed).ListenedPorts()) {
			timeout = portRetryInterval
		}
		changed.WaitTimeout(ctx, timeout)
	}
	for _, l := range p.open {
		l.Close()
	}
	p.serving.Wait()
	return nil
}

// Shutdown closes the ports, so that new clients turn to other servers. It returns when Run has returned, or ctx has
// ended.
func (p *Ports) Shutdown(ctx context.Context) {
	p.leave.Do(func() { close(p.leaving) })
	select {
	case <-p.ended:
	case <-ctx.Done():
	}
}

// follow listens on the ports of the claims and on no others, and reports what the claims do not say yet. It returns
// false if something has to be tried again.
func (p *Ports) follow(ctx context.Context, claims []*portpb.Claim) (settled bool) {
	p.closeOthers(claims)
	settled = true
	var news []*commandpb.PortResult
	for _, claim := range claims {
		result := &commandpb.PortResult{Number: claim.GetNumber()}
		if err := p.listen(ctx, claim); err != nil {
			result.Error = innermost(err).Error()
			settled = false
		}
		reported := claim.Listener(p.edge.cfg.NodeID)
		if reported == nil || reported.GetError() != result.GetError() {
			news = append(news, result)
		}
	}
	if len(news) == 0 {
		return settled
	}
	ctx, cancel := context.WithTimeout(ctx, portRetryInterval)
	defer cancel()
	if err := p.cfg.Report(ctx, news); err != nil {
		p.edge.cfg.Logger.Debug("cannot report the ports of apps", "error", err)
		return false
	}
	return settled
}

// closeOthers closes the ports that have lost their owner, with their connections.
func (p *Ports) closeOthers(claims []*portpb.Claim) {
	byNumber := map[uint32]*portpb.Claim{}
	for _, claim := range claims {
		byNumber[claim.GetNumber()] = claim
	}
	for number, l := range p.open {
		if proto.Equal(byNumber[number].GetApp(), l.claim.GetApp()) {
			continue
		}
		l.Close()
		l.disconnect()
		p.edge.metrics.ports.remove(number)
		delete(p.open, number)
		p.edge.cfg.Logger.Info("closed the port of an app", "port", number)
	}
}

// listen opens the port of a claim, unless it is open.
func (p *Ports) listen(ctx context.Context, claim *portpb.Claim) error {
	number := claim.GetNumber()
	if p.open[number] != nil {
		return nil
	}
	addr := net.JoinHostPort(p.cfg.Host, strconv.Itoa(int(number)))
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	ctx, disconnect := context.WithCancel(ctx)
	metrics := p.edge.metrics.ports.add(claim)
	l := &portListener{Listener: listener, claim: claim, metrics: metrics, disconnect: disconnect}
	p.open[number] = l
	p.serving.Go(func() { p.accept(ctx, l) })
	app := claim.GetApp()
	p.edge.cfg.Logger.Info("listening for an app", "port", number,
		"project", app.GetProject(), "app", app.GetApp(), "workspace", app.GetWorkspace())
	return nil
}

// accept serves the clients of a port. It returns when the port is closed and its last connection has ended.
func (p *Ports) accept(ctx context.Context, l *portListener) {
	defer l.disconnect()
	var clients task.WaitGroup
	defer clients.Wait()
	pause := backoff.New(5*time.Millisecond, time.Second)
	for {
		conn, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			// The error may be temporary, as when the process has too many open files.
			p.edge.cfg.Logger.Warn("cannot accept a connection", "port", l.claim.GetNumber(), "error", err)
			if pause.Wait(ctx) != nil {
				return
			}
			continue
		}
		pause.Reset()
		clients.Go(func() { p.serve(ctx, l, conn.(*net.TCPConn)) })
	}
}

// innermost returns the cause of an error without the addresses and operations around it.
func innermost(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}
