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
	// maxAnswer is the size of the largest answer over UDP, in bytes, whatever the asker offers.
	maxAnswer = dns.MinMsgSize
	// maxConns is the number of TCP connections. A new one replaces the oldest.
	maxConns = 256
)

// Port is one port for both UDP and TCP.
type Port struct {
	udp net.PacketConn
	tcp net.Listener
}

// Listen opens a port at host:port. With port 0 the system chooses one.
func Listen(ctx context.Context, addr string) (*Port, error) {
	var system net.ListenConfig
	_, port, _ := net.SplitHostPort(addr) // or listening fails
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
			defer context.AfterFunc(ctx, func() { port.Close(); conns.Close() })()
			err := server.ActivateAndServe() // it waits for its handlers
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

// serve answers one query. Without a question, the library has refused it.
func (z *Zone) serve(w dns.ResponseWriter, query *dns.Msg) {
	if err := task.Protect(func() error {
		if err := w.WriteMsg(z.reply(query, w.RemoteAddr(), time.Now())); err != nil {
			z.cfg.Logger.Debug("cannot answer a query", "client", w.RemoteAddr(), "error", err)
		}
		return nil
	}); err != nil {
		z.cfg.Logger.Error("query failed", "client", w.RemoteAddr(), "error", err)
	}
}

// reply returns what is sent to an asker. Over UDP its address may be forged: beyond the limits it gets
// no more bytes than it has sent, which tell a real resolver to use TCP.
func (z *Zone) reply(query *dns.Msg, asker net.Addr, now time.Time) *dns.Msg {
	if len(query.Question) != 1 { // the header has promised one
		return new(dns.Msg).SetRcodeFormatError(query)
	}
	udp, isUDP := asker.(*net.UDPAddr)
	if isUDP && !z.limiter.allow(udp.AddrPort().Addr(), now) {
		return truncated(query)
	}
	reply := z.answer(query)
	reply.Compress = true
	if isUDP && reply.Len() > maxAnswer { // resolvers can ask for glue
		reply.Extra = slices.DeleteFunc(reply.Extra, func(r dns.RR) bool { return r.Header().Rrtype != dns.TypeOPT })
	}
	if isUDP && reply.Len() > maxAnswer {
		return truncated(query)
	}
	return reply
}

func truncated(query *dns.Msg) *dns.Msg {
	reply := new(dns.Msg).SetReply(query)
	reply.Authoritative, reply.Truncated = true, true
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
	for pause := backoff.New(5*time.Millisecond, time.Second); ; {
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
