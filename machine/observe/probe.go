package observe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/link"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

const (
	// calmPause is the time between two exchanges with a peer that answers. No machine reboots faster.
	calmPause = 2 * time.Second
	// missInterval is the unit of linkpb.Contact.Misses. After each miss, another attempt begins on a new connection,
	// because TCP waits ever longer before it repeats the packets of the old one.
	missInterval = time.Second
	// knockTimeout limits the small exchange of an attempt, and echoTimeout the large one.
	knockTimeout = 2 * time.Second
	echoTimeout  = 5 * time.Second
	// largeLag is how much later than a small knock a large one may be answered.
	largeLag = time.Second
	// paddingSize fills at least one packet in each direction, whatever the size of the headers.
	paddingSize = 1500
	// startMisses is how long a machine may take from its boot until its service answers.
	startMisses = 60
	// offKnocks is how many knocks in a row must get no answer for a machine to count as off.
	offKnocks = 3
)

// Peer is another machine's service, on one network.
type Peer struct {
	Machine string
	InMesh  bool
	link.Target
}

func (p Peer) key() string { return fmt.Sprintf("%s %s %x", p.Machine, p.Addr, p.Key) }

// probe exchanges messages with one peer.
type probe struct {
	peer Peer
	cfg  Config
	stop func()

	mu     sync.Mutex
	misses uint32
	answer linkpb.Contact_Answer
	// losesLarge is true if the last large knock has vanished, and onlyOld if only the kept connection has worked.
	losesLarge, onlyOld bool
	// unanswered counts the knocks in a row that have got no answer at all.
	unanswered int
	// starting counts the misses until a peer that has not answered since its start, or ours, should have done so.
	starting countdown
}

func newProbe(peer Peer, cfg Config, stop func()) *probe {
	return &probe{peer: peer, cfg: cfg, stop: stop, starting: startMisses}
}

func (p *probe) contact() *linkpb.Contact {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &linkpb.Contact{
		Machine: p.peer.Machine, InMesh: p.peer.InMesh, Misses: p.misses, Answer: p.answer, Starting: !p.starting.isOver(),
		Slow:               p.answer == linkpb.Contact_ANSWER_SMALL && !p.losesLarge,
		OnlyOldConnections: p.misses > 0 && p.onlyOld,
	}
}

// run probes until ctx ends.
func (p *probe) run(ctx context.Context) {
	kept := link.NewPool(p.cfg.Certificate)
	defer func() { kept.Close() }()

	for range pace.Beats(ctx, calmPause) {
		p.exchange(ctx, kept)
		if p.noteSuccess() {
			kept.Close()
			kept = link.NewPool(p.cfg.Certificate)
		}
	}
}

// exchange returns when a large message has gone to the peer and back and a new connection was opened, or when ctx has
// ended. Its attempts overlap, so a link that is only slow has no misses beyond its delay.
func (p *probe) exchange(ctx context.Context, kept *link.Pool) {
	ctx, cancel := context.WithCancel(ctx)
	var attempts task.WaitGroup
	defer attempts.Wait()
	defer cancel()

	attempts.Go(func() {
		if p.echo(ctx, kept) && p.connect(ctx) {
			cancel()
		}
	})
	for range pace.Ticks(ctx, missInterval) {
		p.noteMiss()
		attempts.Go(func() {
			if p.tryAnew(ctx) {
				cancel()
			}
		})
	}
}

// connect reports whether a new connection can be opened beside the one that has just worked. A full table of tracked
// connections stops only the new ones, and would do so in the mesh too.
func (p *probe) connect(ctx context.Context) bool {
	if p.peer.InMesh {
		return true
	}
	p.set(&p.onlyOld, true)

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", p.peer.HostPort())
	if err != nil {
		return false
	}
	_ = conn.Close() // Nothing was sent.
	return true
}

// tryAnew finds out how the peer answers new connections, and reports whether a large message has passed.
func (p *probe) tryAnew(ctx context.Context) bool {
	var largeKnock task.WaitGroup
	defer largeKnock.Wait()
	knocking, stopKnock := context.WithCancel(ctx)
	defer stopKnock()
	largeAnswer := make(chan linkpb.Contact_Answer, 1)
	largeKnock.Go(func() { largeAnswer <- knock(knocking, p.peer.HostPort(), paddingSize, knockTimeout+largeLag) })

	answer := knock(ctx, p.peer.HostPort(), 0, knockTimeout)
	if ctx.Err() != nil {
		return false // The knock was interrupted, and says nothing.
	}
	p.noteAnswer(answer)
	if answer != linkpb.Contact_ANSWER_SMALL {
		return false
	}

	// A busy peer answers both knocks late. Only lost packets keep the large one far behind the small one.
	select {
	case large := <-largeAnswer:
		p.set(&p.losesLarge, large != linkpb.Contact_ANSWER_SMALL)
	case <-time.After(largeLag):
		p.set(&p.losesLarge, true)
	}

	ctx, cancel := context.WithTimeout(ctx, echoTimeout)
	defer cancel()
	pool := link.NewPool(p.cfg.Certificate)
	defer pool.Close()
	return p.echo(ctx, pool)
}

func (p *probe) echo(ctx context.Context, pool *link.Pool) bool {
	if p.cfg.Certificate() == nil {
		return false
	}
	client, err := pool.Client(p.peer.Target)
	if err != nil {
		return false
	}

	_, err = client.Echo(ctx, &linkpb.Padding{Data: make([]byte, paddingSize)})
	return err == nil
}

// knock sends a few bytes that are no TLS, with some padding, for which a service closes the connection. Even a
// handshake needs large packets.
func knock(ctx context.Context, addr string, padding int, timeout time.Duration) linkpb.Contact_Answer {
	deadline := time.Now().Add(timeout)
	conn, err := (&net.Dialer{Deadline: deadline}).DialContext(ctx, "tcp", addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return linkpb.Contact_ANSWER_REFUSED
	}
	if err != nil {
		return linkpb.Contact_ANSWER_UNSPECIFIED
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	// If one of these fails, so does the read.
	_ = conn.SetDeadline(deadline)
	_, _ = conn.Write(append([]byte("knock"), make([]byte, padding)...))
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		return linkpb.Contact_ANSWER_HANGS
	}
	return linkpb.Contact_ANSWER_SMALL
}

// set changes a flag of the probe.
func (p *probe) set(flag *bool, value bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	*flag = value
}

func (p *probe) noteMiss() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.misses++
	p.starting.step()
}

func (p *probe) noteAnswer(answer linkpb.Contact_Answer) {
	p.mu.Lock()
	defer p.mu.Unlock()

	isFirst := p.unanswered == 0 && p.answer == linkpb.Contact_ANSWER_UNSPECIFIED
	if isFirst || answer != p.answer {
		p.cfg.OnContactChange()
	}
	p.answer = answer
	if answer == linkpb.Contact_ANSWER_UNSPECIFIED {
		p.unanswered++
		return
	}

	// The kernel of a machine that boots answers long before its service does.
	if p.unanswered >= offKnocks {
		p.starting = startMisses
	}
	p.unanswered = 0
}

// noteSuccess reports whether the exchange had misses.
func (p *probe) noteSuccess() (hadMisses bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	hadMisses = p.misses > 0
	if hadMisses {
		p.cfg.OnContactChange()
	}
	p.misses = 0
	p.answer = linkpb.Contact_ANSWER_UNSPECIFIED
	p.losesLarge, p.onlyOld = false, false
	p.unanswered = 0
	p.starting = 0
	return hadMisses
}
