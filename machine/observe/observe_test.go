package observe

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/link"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

const patience = 20 * time.Second

// start runs an observer until the test ends.
func start(t *testing.T, cfg Config) *Observer {
	cfg.OnContactChange = func() {}
	o := New(cfg)
	var running task.WaitGroup
	running.Go(func() { _ = o.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return o
}

type echoing struct {
	linkpb.UnimplementedLinkServiceServer
}

func (echoing) Echo(_ context.Context, padding *linkpb.Padding) (*linkpb.Padding, error) {
	return padding, nil
}

// narrowListener has connections that stall at the first large packet.
type narrowListener struct{ net.Listener }

func (l narrowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return narrowConn{conn}, err
}

type narrowConn struct{ net.Conn }

func (c narrowConn) Write(data []byte) (int, error) {
	if len(data) > 1200 {
		return len(data), nil
	}
	return c.Conn.Write(data)
}

// Read drops a large packet, and all that follows it.
func (c narrowConn) Read(data []byte) (int, error) {
	packet := make([]byte, 1<<16)
	n, err := c.Conn.Read(packet)
	if n > 1200 {
		_, err = io.Copy(io.Discard, c.Conn)
		return 0, cmp.Or(err, io.EOF)
	}
	return copy(data, packet[:n]), err
}

// busy answers no message in time, although all packets arrive.
type busy struct {
	linkpb.UnimplementedLinkServiceServer
}

func (busy) Echo(ctx context.Context, _ *linkpb.Padding) (*linkpb.Padding, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestProbesTellTheWaysInWhichAPeerFails(t *testing.T) {
	t.Parallel()
	certificate := testcert.SelfSigned(t, time.Hour)
	leaf, err := x509.ParseCertificate(certificate.Certificate[0])
	must.NoError(t, err)
	serve := func(service linkpb.LinkServiceServer, listener net.Listener) {
		server := link.NewServer(&certificate, func(*x509.Certificate) error { return nil })
		linkpb.RegisterLinkServiceServer(server, service)
		go func() { _ = server.Serve(listener) }()
		t.Cleanup(server.Stop)
	}

	cases := []struct {
		name  string
		setUp func(net.Listener)
		want  linkpb.Contact_Answer // unspecified for a peer that works
	}{
		{"healthy", func(l net.Listener) { serve(echoing{}, l) }, linkpb.Contact_ANSWER_UNSPECIFIED},
		{"stopped", func(l net.Listener) { l.Close() }, linkpb.Contact_ANSWER_REFUSED},
		{"hanging", func(net.Listener) {}, linkpb.Contact_ANSWER_HANGS},
		{"behind a low MTU", func(l net.Listener) { serve(echoing{}, narrowListener{l}) }, linkpb.Contact_ANSWER_SMALL},
		{"busy", func(l net.Listener) { serve(busy{}, l) }, linkpb.Contact_ANSWER_SMALL},
	}
	var peers []Peer
	for _, c := range cases {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		must.NoError(t, err)
		t.Cleanup(func() { listener.Close() })
		c.setUp(listener)
		peers = append(peers, Peer{Machine: c.name, Target: link.Target{Addr: listener.Addr().String(), Key: link.KeyOf(leaf)}})
	}

	o := start(t, Config{Certificate: func() *tls.Certificate { return &certificate }})
	o.SetPeers(peers)
	for i, c := range cases {
		wait.For(t, patience, "the answer "+c.want.String()+" of the peer that is "+c.name, func() bool {
			contacts := o.Observation().GetContacts()
			if len(contacts) == 0 || contacts[i].GetAnswer() != c.want {
				return false
			}

			if contacts[i].GetSlow() != (c.name == "busy") {
				return false
			}

			// Only a peer that has answered once is known to have started.
			works := contacts[i].GetMisses() == 0 && !contacts[i].GetStarting()
			return works == (c.want == linkpb.Contact_ANSWER_UNSPECIFIED)
		})
	}
}

// singleListener closes its port after the first connection, which stays open.
type singleListener struct {
	net.Listener
	hasAccepted bool
	done        <-chan struct{}
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.hasAccepted {
		<-l.done
		return nil, net.ErrClosed
	}
	l.hasAccepted = true
	defer l.Listener.Close()
	return l.Listener.Accept()
}

func TestAnOpenConnectionDoesNotHideThatNewOnesFail(t *testing.T) {
	t.Parallel()
	certificate := testcert.SelfSigned(t, time.Hour)
	leaf, err := x509.ParseCertificate(certificate.Certificate[0])
	must.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	server := link.NewServer(&certificate, func(*x509.Certificate) error { return nil })
	linkpb.RegisterLinkServiceServer(server, echoing{})
	go func() { _ = server.Serve(&singleListener{Listener: listener, done: t.Context().Done()}) }()
	t.Cleanup(server.Stop)

	o := start(t, Config{Certificate: func() *tls.Certificate { return &certificate }})
	o.SetPeers([]Peer{{Machine: "b", Target: link.Target{Addr: listener.Addr().String(), Key: link.KeyOf(leaf)}}})
	wait.For(t, patience, "misses of a peer that has only old connections", func() bool {
		return slices.ContainsFunc(o.Observation().GetContacts(), (*linkpb.Contact).GetOnlyOldConnections)
	})
}

func TestAPeerThatWasOffGetsTimeToStart(t *testing.T) {
	p := newProbe(Peer{}, Config{OnContactChange: func() {}}, nil)
	p.noteSuccess()
	p.noteMiss()
	p.noteAnswer(linkpb.Contact_ANSWER_REFUSED)
	if p.contact().GetStarting() {
		t.Error("a service that has stopped counts as starting")
	}

	for range offKnocks {
		p.noteAnswer(linkpb.Contact_ANSWER_UNSPECIFIED)
	}
	p.noteAnswer(linkpb.Contact_ANSWER_REFUSED)
	for second := range startMisses + 1 {
		if got, want := p.contact().GetStarting(), second < startMisses; got != want {
			t.Fatalf("%d s after the boot, starting = %t, want %t", second, got, want)
		}
		p.noteMiss()
	}
}

func TestDockerHasAMinuteToStartAndSecondsToRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Bool
		o := start(t, Config{DockerRuns: runs.Load, File: filepath.Join(t.TempDir(), "key")})
		want := func(after time.Duration, wantStopped bool) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			if got := o.Observation().GetDocker(); (got == linkpb.Observation_DOCKER_STOPPED) != wantStopped {
				t.Fatalf("Docker is %s, want stopped = %t", got, wantStopped)
			}
		}

		want(59*time.Second, false)
		want(2*time.Second, true)
		runs.Store(true)
		want(2*time.Second, false)
		runs.Store(false)
		want(4*time.Second, false)
		want(2*time.Second, true)
	})
}

func TestADiskStallsOnlyIfSomethingWaitsAndNothingFinishes(t *testing.T) {
	const stalls = linkpb.Observation_DISK_STALLS
	for name, c := range map[string]struct {
		writes, waiting uint64 // between two looks, and at each
		isTryHeld       bool
		looks           uint64 // after the first one
		want            linkpb.Observation_Disk
	}{
		"idle":                {looks: 9},
		"busy":                {writes: 1, waiting: 256, looks: 9},
		"stalled":             {waiting: 1, looks: stalledLooks, want: stalls},
		"frozen for a moment": {isTryHeld: true, looks: frozenLooks - 1},
		"frozen":              {isTryHeld: true, looks: frozenLooks, want: stalls},
		"slow":                {writes: 1, isTryHeld: true, looks: slowLooks - 1},
		"too slow":            {writes: 1, isTryHeld: true, looks: slowLooks, want: stalls},
	} {
		var d disk
		for look := range c.looks + 1 {
			d.count(counters{finished: 7 + look*c.writes, writes: 3 + look*c.writes, waiting: c.waiting})
			if !c.isTryHeld {
				d.unfinishedLooks = 0
			}
		}
		if got := d.condition(); got != c.want {
			t.Errorf("a disk that is %s is found to be %s, want %s", name, got, c.want)
		}
	}
}

func TestCountersOfOldAndNewKernels(t *testing.T) {
	const old = "  10 1 1 1   200 1 1 1   3 1 1"
	for line, want := range map[string]counters{"": {}, old: {210, 200, 3}, old + " 4000 1 1 1 50000 1\n": {54210, 200, 3}} {
		if got := parseCounters(line); got != want {
			t.Errorf("parseCounters(%q) = %v, want %v", line, got, want)
		}
	}
}

func TestADiskThatDockerHasLeftDoesNotCount(t *testing.T) {
	o := New(Config{})
	o.SetEngine(Engine{DataDir: "/broken"})
	o.disks["/broken/"+dockerFile] = &disk{last: reading{isReadOnly: true}} // as after a look

	o.SetEngine(Engine{DataDir: t.TempDir()})
	if got := o.Observation().GetDisk(); got != linkpb.Observation_DISK_UNSPECIFIED {
		t.Errorf("disk = %v, want none", got)
	}
}

func TestAShortageMustLastButMayHaveGaps(t *testing.T) {
	const none, processes = linkpb.Observation_SHORTAGE_UNSPECIFIED, linkpb.Observation_SHORTAGE_PROCESSES
	var s shortages
	for i, look := range []struct{ found, want linkpb.Observation_Shortage }{
		{processes, none}, {processes, none}, {none, none}, {processes, processes}, {none, none},
	} {
		s.note(look.found)
		if got := s.lasting(); got != look.want {
			t.Errorf("after look %d, the shortage is %s, want %s", i, got, look.want)
		}
	}
}

func TestABootEndsSoonAfterDockersFirstAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Bool
		o := start(t, Config{DockerRuns: runs.Load, File: filepath.Join(t.TempDir(), "key")})
		wantBooting := func(after time.Duration, want bool) {
			t.Helper()
			<-time.After(after)
			synctest.Wait()
			if got := o.Observation().GetBooting(); got != want {
				t.Fatalf("booting = %t, want %t", got, want)
			}
		}

		wantBooting(40*time.Second, true)
		runs.Store(true)
		o.SetEngine(Engine{DataDir: t.TempDir()})
		wantBooting(18*time.Second, true)
		wantBooting(4*time.Second, false)

		if New(Config{DockerRuns: runs.Load}).Observation().GetBooting() {
			t.Error("a restart of the service beside Docker counts as a boot")
		}
	})
}

func TestEgressFailsOnlyIfNoMachineAnswersForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var answer atomic.Pointer[error]
		first, second := netip.MustParseAddrPort("192.0.2.1:9701"), netip.MustParseAddrPort("192.0.2.2:9701")
		dial := func(_ context.Context, addr netip.AddrPort) error {
			if addr == first {
				return context.DeadlineExceeded
			}
			return *answer.Load()
		}
		o := start(t, Config{DialAsContainer: dial, File: filepath.Join(t.TempDir(), "key")})
		o.SetServers([]netip.AddrPort{first, second})

		for _, step := range []struct {
			answer error
			lasts  time.Duration
			want   linkpb.Observation_Egress
		}{
			{syscall.ECONNREFUSED, egressPause, linkpb.Observation_EGRESS_WORKS},
			{context.DeadlineExceeded, egressPause + lookInterval, linkpb.Observation_EGRESS_WORKS},
			{context.DeadlineExceeded, lookInterval, linkpb.Observation_EGRESS_FAILS},
			{nil, lookInterval, linkpb.Observation_EGRESS_WORKS},
			{fs.ErrNotExist, egressPause, linkpb.Observation_EGRESS_UNSPECIFIED},
		} {
			answer.Store(&step.answer)
			<-time.After(step.lasts)
			synctest.Wait()
			if got := o.Observation().GetEgress(); got != step.want {
				t.Fatalf("after %s with the answer %v, egress = %s, want %s", step.lasts, step.answer, got, step.want)
			}
		}
	})
}

func TestALookAtADiskChangesNothing(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "key")
	must.NoError(t, os.WriteFile(file, []byte("secret"), 0o600))
	past := time.Unix(1e9, 0)
	for _, path := range []string{file, dir} {
		must.NoError(t, os.Chtimes(path, past, past))
	}

	if readDisk(file).isReadOnly {
		t.Error("the disk counts as read-only")
	}
	for _, path := range []string{file, dir} {
		info, err := os.Stat(path)
		must.NoError(t, err)
		if !info.ModTime().Equal(past) {
			t.Errorf("%s was changed at %s, want %s", path, info.ModTime(), past)
		}
	}
}
