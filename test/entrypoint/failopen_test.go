package entrypoint

import (
	"crypto/tls"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"waypoint/api/versionpb"
	"waypoint/errs"
	"waypoint/internal/logonce"
	"waypoint/protocol"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

const (
	startLimit    = 5 * time.Second         // from the entrypoint's start to the child's
	configWait    = 4500 * time.Millisecond // for a configuration, before the child starts without
	childExitCode = 7
	port          = ":9701"
)

// failure is one way in which a cluster can fail. Each has a network of its own, so that
// addresses do not conflict.
type failure struct {
	name string
	// behaviors are those of the servers at 127.0.0.1, 127.0.0.2 and so on. Nil: nothing
	// listens.
	behaviors []behavior
	addr      string // instead of those addresses
	setup     func(*network)
	// mend makes addr reachable.
	mend func(*network)
	env  func(*deployment) []string // over the good one
	// permanent failures do not depend on the server.
	permanent bool
	// resolvesName says that attempts end while the name is resolved.
	resolvesName bool
	noAttempts   bool
	logged       string // a part of the logged cause
}

// failures is the whole table.
func failures(t *testing.T, s *server, cert tls.Certificate) []failure {
	stranger := testcert.NewCA(t).Issue(t, "server.another")
	tooNew := &versionpb.Range{Min: 1000, Current: 1001}
	_, outOfRange := protocol.Negotiate(protocol.Entrypoint, tooNew, protocol.Of(protocol.Current(), protocol.Entrypoint))
	good := []behavior{forward(s.addr, 0)}
	token := func(text func(*deployment) string) func(*deployment) []string {
		return func(d *deployment) []string { return []string{"WAYPOINT_ENTRYPOINT_TOKEN=" + text(d)} }
	}
	return []failure{
		{name: "nothing listens", behaviors: []behavior{nil}, logged: "connection refused"},
		{name: "SYN unanswered", addr: silent + port, setup: (*network).dropPackets,
			mend: func(n *network) { n.give(silent) }, logged: "in time"},
		{name: "TCP accepted and silent", behaviors: []behavior{hold}, logged: "no TLS handshake in time"},
		{name: "closed at once", behaviors: []behavior{func(net.Conn) {}}, logged: "it closed the connection"},
		{name: "TLS stalls half-way", behaviors: []behavior{stall}, logged: "no TLS handshake in time"},
		{name: "wrong CA", behaviors: []behavior{encrypted(stranger, hold)}, logged: "certificate"},
		{name: "HTTP/2 settings never come", behaviors: []behavior{encrypted(cert, hold)}, logged: "no HTTP/2 in time"},
		{name: "first call never answered", behaviors: []behavior{serve(t, cert, &fake{deaf: true})}, logged: "no answer to a first call"},
		{name: "attach never answered", behaviors: []behavior{serve(t, cert, &fake{})}, logged: "no answer from"},
		{name: "answers 1 byte per second", behaviors: []behavior{forward(s.addr, time.Second)}, logged: "in time"},
		{name: "version out of range", behaviors: []behavior{serve(t, cert, &fake{refuse: outOfRange})}, logged: "versions 1000 to 1001"},
		{name: "unknown deployment", behaviors: []behavior{serve(t, cert, &fake{refuse: errs.New(errs.NotFound, "no such deployment")})},
			logged: "no such deployment"},
		{name: "proxy answers 404 in plain", behaviors: []behavior{notFound}, logged: "TLS handshake"},
		{name: "proxy answers 404 in TLS", behaviors: []behavior{encrypted(cert, notFound)}, logged: "HTTP/2"},
		{name: "three addresses bad in three ways", behaviors: []behavior{nil, hold, encrypted(stranger, hold)}, logged: "connection refused"},
		{name: "name never resolves", addr: "server.example" + port, setup: (*network).dropPackets,
			mend: func(n *network) {
				n.give(silent)
				n.give(resolver)
				n.resolve(silent)
			}, resolvesName: true, logged: "server.example"},
		{name: "expired token", behaviors: good, permanent: true, logged: "expired",
			env: token(func(d *deployment) string { return s.expired(d.t) })},
		{name: "revoked token", behaviors: good, permanent: true, logged: "revoked",
			env: token(func(d *deployment) string { d.revoke(); return d.token })},
		{name: "token of a destroyed deployment", behaviors: good, permanent: true, logged: "token",
			env: token(func(d *deployment) string { d.destroy(); return d.token })},
		{name: "malformed token", behaviors: good, permanent: true, logged: "token",
			env: token(func(*deployment) string { return "wp1_nonsense" })},
		{name: "changed token", behaviors: good, permanent: true, logged: "token",
			env: token(func(d *deployment) string { return d.token[:len(d.token)-4] + "AAAA" })},
		{name: "missing token", behaviors: good, permanent: true, noAttempts: true, logged: "WAYPOINT_ENTRYPOINT_TOKEN",
			env: token(func(*deployment) string { return "" })},
	}
}

// However the cluster fails, the child starts in time. When the problem is solved, the
// entrypoint connects.
func TestFailOpen(t *testing.T) {
	t.Parallel()
	s := node(t)
	ca := testcert.NewCA(t)
	for _, f := range failures(t, s, ca.Issue(t, "server.another")) {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			f.run(t, s, ca.PEM()+s.ca)
		})
	}
}

func (f failure) run(t *testing.T, s *server, ca string) {
	d := deploy(t)
	resolvConf := ""
	if f.resolvesName {
		resolvConf = "nameserver " + resolver + "\n"
	}
	n := newNetwork(t, resolvConf)
	if f.setup != nil {
		f.setup(n)
	}
	addr, behaviors := f.open(t, n)
	env := d.env(addr, "WAYPOINT_SERVER_CA="+ca)
	if f.env != nil {
		env = append(env, f.env(d)...)
	}
	attempts := watch(t, n, connections, max(1, len(behaviors)), 200*time.Millisecond)
	if f.resolvesName {
		attempts = watch(t, n, datagrams, 2, 200*time.Millisecond) // for an IPv4 and an IPv6 address
	}
	p := start(t, launch{network: n, env: env}, built.child, "say", fmt.Sprint(childExitCode))
	// The same without a cluster shows how late programs are on this machine now.
	reference := start(t, launch{}, "sh", "-c", fmt.Sprintf("sleep %g; exec %s say 0", configWait.Seconds(), built.child))
	first := p.waitForStart(1)
	launching := reference.began.Sub(p.began) // a busy machine can take a second to start the entrypoint
	late := launching + max(0, reference.waitForStart(1).after-configWait)
	if first.after > startLimit+2*late {
		t.Errorf("the child was started after %s; one without a cluster was %s late", first.after, late)
	}
	if first.text != "" {
		t.Errorf("the child has the configuration %q", first.text)
	}
	f.observe(t, p, attempts)
	taken := "never: permanent"
	if !f.permanent {
		mended := time.Now()
		f.repair(t, n, behaviors, s.addr)
		checkConnected(t, d, p)
		taken = time.Since(mended).Round(time.Millisecond).String()
	}
	p.signal(15)
	if got := p.code(); got != childExitCode {
		t.Errorf("exit status %d, want the child's %d", got, childExitCode)
	}
	p.checkOutput()
	t.Logf("%-36s child after %-8s %2d attempts, gaps %-50s connected after %s",
		f.name, first.after.Round(time.Millisecond), len(attempts.times()), fmt.Sprint(attempts.gaps()), taken)
}

// open starts the servers and returns the addresses to configure.
func (f failure) open(t *testing.T, n *network) (string, []*fakeServer) {
	var behaviors []*fakeServer
	var addrs []string
	for i, m := range f.behaviors {
		addr := fmt.Sprintf("127.0.0.%d%s", i+1, port)
		addrs = append(addrs, addr)
		if m == nil {
			behaviors = append(behaviors, nil)
			continue
		}
		behaviors = append(behaviors, open(t, n.listen(addr), m))
	}
	if f.addr != "" {
		return f.addr, nil
	}
	return strings.Join(addrs, ","), behaviors
}

// repair makes the last server a working one.
func (f failure) repair(t *testing.T, n *network, behaviors []*fakeServer, addr string) {
	switch {
	case f.mend != nil:
		f.mend(n)
		open(t, n.listen(silent+port), forward(addr, 0))
	case behaviors[len(behaviors)-1] == nil:
		open(t, n.listen(fmt.Sprintf("127.0.0.%d%s", len(behaviors), port)), forward(addr, 0))
	default:
		behaviors[len(behaviors)-1].change(forward(addr, 0))
	}
}

// observe waits for further attempts and checks that there are pauses between them
// and that their cause is logged once.
func (f failure) observe(t *testing.T, p *program, attempts *attempts) {
	t.Helper()
	if f.logged != "" {
		p.waitForStderr(f.logged)
	}
	if !f.noAttempts {
		attempts.await(p, 3) // two have failed
		// The first pauses are at least 50, 100, 200 and 400 ms. However late they
		// are noticed, the attempts cannot come sooner.
		if at := attempts.times(); len(at) > enoughAttempts && at[enoughAttempts].Sub(p.began) < 750*time.Millisecond {
			t.Errorf("attempt %d after %s: the pauses are too short", enoughAttempts+1, at[enoughAttempts].Sub(p.began))
		}
	}
	// There can be several causes, such as a slow handshake on a busy machine.
	logged := make(map[string]bool)
	for _, line := range p.logged("cause") {
		if cause := logonce.Cause(line); logged[cause] {
			t.Errorf("logged twice after %d attempts: %s", len(attempts.times()), line)
		} else {
			logged[cause] = true
		}
	}
}

// checkConnected waits until configuration, logs and exec work.
func checkConnected(t *testing.T, d *deployment, p *program) {
	t.Helper()
	instance := d.instance()
	out, code, err := d.exec(within(t, testTimeout), instance.GetId(), "sh", "-c", `echo "$GREETING"; exit 3`)
	must.NoError(t, err)
	if code != 3 || out != d.greeting+"\n" {
		t.Errorf("exec: status %d, output %q; want 3 and the configuration's %q", code, out, d.greeting)
	}
	d.awaitLog("out 99\nready\n")
	if again := p.waitForStart(2); again.text != d.greeting {
		t.Errorf("the child was restarted with %q, want %q", again.text, d.greeting)
	}
	p.until("the end of the second start's output", func() bool { return strings.Count(p.out.String(), "ready\n") == 2 })
}
