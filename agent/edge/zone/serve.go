package zone

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/miekg/dns"

	"waypoint/internal/backoff"
	"waypoint/internal/connlimit"
	"waypoint/internal/task"
)

const (
	// maxAnswer is the size of the largest answer over UDP, in bytes, whatever size the client offers.
	maxAnswer = dns.MinMsgSize
	// maxConns is the number of TCP connections. A further connection replaces the oldest.
	maxConns = 256
)

// Port is one port for both UDP and TCP.
type Port struct {
	udp net.PacketConn
	tcp net.Listener
}

// Listen opens a port at host:port. With port 0 the system chooses a port. That port may be free for TCP only,
// so Listen then tries several times.
func Listen(ctx context.Context, addr string) (*Port, error) {
	var system net.ListenConfig
	_, port, _ := net.SplitHostPort(addr) // If the address is malformed, listening reports the error.
	for tries := 1; ; tries++ {
		tcp, err := system.Listen(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		udp, err := system.ListenPacket(ctx, "udp", tcp.Addr().String())
		if err == nil {
			return &Port{udp, tcp}, nil
		}
		tcp.Close()
		if port != "0" || tries == 10 {
			return nil, err
		}
	}
}

// Addr returns the address that is bound.
func (p *Port) Addr() *net.TCPAddr { return p.tcp.Addr().(*net.TCPAddr) }

// Close closes the port.
func (p *Port) Close() error { return errors.Join(p.udp.Close(), p.tcp.Close()) }

// Run answers queries at a port, which it closes, until ctx ends.
func (z *Zone) Run(ctx context.Context, port *Port) error {
	conns := &connlimit.Set{}
	conns.SetLimit(maxConns)
	serve := func(server *dns.Server) func(context.Context) error {
		return func(ctx context.Context) error {
			stop := context.AfterFunc(ctx, func() {
				port.Close()
				conns.Close()
			})
			defer stop()
			err := server.ActivateAndServe() // It waits for its handlers before it returns.
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
	}
	defer port.Close()
	handler := dns.HandlerFunc(z.serve)
	return task.Run(ctx,
		serve(&dns.Server{PacketConn: port.udp, Handler: handler, UDPSize: maxQuery}),
		serve(&dns.Server{Listener: limitedListener{port.tcp, ctx, conns}, Handler: handler}))
}

// serve answers one query. The library has already refused queries whose header announces no question.
func (z *Zone) serve(w dns.ResponseWriter, query *dns.Msg) {
	panicErr := task.Protect(func() error {
		now := time.Now()
		if z.defers(query, w.RemoteAddr(), now) {
			return nil
		}

		reply := z.reply(query, w.RemoteAddr(), now)
		if err := w.WriteMsg(reply); err != nil {
			z.cfg.Logger.Debug("cannot answer a query", "client", w.RemoteAddr(), "error", err)
		}
		return nil
	})
	if panicErr != nil {
		z.cfg.Logger.Error("query failed", "client", w.RemoteAddr(), "error", panicErr)
	}
}

// reply returns what is sent to a client. Over UDP the client's address may be forged. So beyond the limits, the
// client gets a truncated reply, which is no larger than its query and tells a real resolver to use TCP.
func (z *Zone) reply(query *dns.Msg, client net.Addr, now time.Time) *dns.Msg {
	if len(query.Question) != 1 { // The header has announced a question that the message lacks.
		return new(dns.Msg).SetRcodeFormatError(query)
	}
	udp, isUDP := client.(*net.UDPAddr)
	if isUDP && !z.limiter.allow(udp.AddrPort().Addr(), now) {
		return truncated(query)
	}
	reply := z.answer(query)
	reply.Compress = true
	if isUDP && reply.Len() > maxAnswer {
		// The glue is dropped first, because resolvers can ask for those addresses separately.
		reply.Extra = slices.DeleteFunc(reply.Extra, func(r dns.RR) bool { return r.Header().Rrtype != dns.TypeOPT })
	}
	if isUDP && reply.Len() > maxAnswer {
		return truncated(query)
	}
	return reply
}

func truncated(query *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetReply(query)
	reply.Authoritative = true
	reply.Truncated = true
	if edns := query.IsEdns0(); edns != nil {
		reply.SetEdns0(maxQuery, edns.Do())
	}
	return reply
}

// limitedListener puts its connections into a set.
type limitedListener struct {
	net.Listener
	ctx   context.Context
	conns *connlimit.Set
}

// Accept implements net.Listener. It waits while there are too many open files, where the library would spin.
func (l limitedListener) Accept() (net.Conn, error) {
	pause := backoff.New(5*time.Millisecond, time.Second)
	for {
		conn, err := l.Listener.Accept()
		if err == nil {
			member := l.conns.Member(conn)
			member.Join()
			return limitedConn{conn, member}, nil
		}
		if errors.Is(err, net.ErrClosed) || pause.Wait(l.ctx) != nil {
			return nil, net.ErrClosed
		}
	}
}

type limitedConn struct {
	net.Conn
	member *connlimit.Member
}

// Close implements net.Conn.
func (c limitedConn) Close() error {
	c.member.Leave()
	return c.Conn.Close()
}
