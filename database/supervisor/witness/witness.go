// Package witness ends the lock of a lost PostgreSQL primary long before Patroni's shortest TTL would.
//
// The primary sends heartbeats to its strictly synchronous replica, the witness. Once the witness answers, they carry a
// permit to release the primary's lock, which the witness uses after a silence. A primary that gets no answers withdraws
// the permit at the servers. If it cannot, it stops PostgreSQL before the witness acts. The servers put a withdrawal and
// a release in order, and keep no timer for either, so their elections restart nothing.
//
// So a primary goes on while it reaches either the servers or its witness. Without a strictly synchronous replica, or if
// one of the two members lacks this package, there is no permit, and the lock lasts for its TTL.
//
// With two synchronous replicas, each is a witness on its own, since the primary may be lost together with the other. The
// primary then goes on while it reaches either the servers or both.
//
// The timing only keeps a replaced primary from answering reads. It can confirm no write in any case: it waits for the
// replica that is promoted, and Patroni changes that replica only by a comparison in the lock.
//
// The package must not know how PostgreSQL is observed, stopped or promoted.
//
// A replica releases a primary's lock only with that primary's permit, and after the time at which the primary stops
// itself. The functions decidePermit and decideRelease ensure that, and a property test checks it.
package witness

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"waypoint/database/supervisor"
	"waypoint/database/supervisor/lockclient"
	"waypoint/internal/task"
)

// readEvery is how often a primary reads the lock, unless it has to withdraw its permit.
const readEvery = time.Second

// Config describes a member.
type Config struct {
	Name      string
	Port      int    // for UDP, the same in all members
	KeyPrefix string // of Patroni's keys, with the last slash
	IsPrimary func() bool
	Fence     func() // stops PostgreSQL at once
}

// member plays both parts, because its role can change at any time.
type member struct {
	Config
	clock  supervisor.Clock
	socket socket
	lock   *lock
	readAt time.Duration // only updatePermit uses it

	mu      sync.Mutex
	primary map[string]primaryState // by the name of the witness
	witness witnessState
}

// Run works until ctx ends. After an error, PostgreSQL must be stopped.
func Run(ctx context.Context, cfg Config) error {
	access, err := lockclient.ReadAccess()
	if err != nil {
		return fmt.Errorf("read how to reach the servers: %w", err)
	}
	conn, err := net.ListenUDP("udp", &net.UDPAddr{Port: cfg.Port})
	if err != nil {
		return fmt.Errorf("listen for heartbeats: %w", err)
	}
	m := &member{
		Config:  cfg,
		primary: map[string]primaryState{},
		clock:   supervisor.NewClock(),
		socket:  socket{conn: conn, key: []byte(access.Token)},
		lock:    &lock{prefix: cfg.KeyPrefix, member: cfg.Name, initial: access},
	}
	group := task.NewGroup(ctx)
	group.Go("", m.receive)
	group.Go("", supervisor.Loop{Name: "sender of heartbeats", Round: m.sendOrFence}.Run)
	group.Go("", supervisor.Loop{Name: "watcher of the witness", Round: m.updatePermit}.Run)
	group.Go("", supervisor.Loop{Name: "watcher of the primary", Round: m.watchPrimary}.Run)
	return group.Wait()
}

func (m *member) receive(ctx context.Context) error {
	context.AfterFunc(ctx, func() { _ = m.socket.conn.Close() })
	for {
		h, from, err := m.socket.receive()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("receive a heartbeat: %w", err)
		}
		if m.note(h) {
			h.Ack = true
			m.socket.send(h, from.String())
		}
	}
}

func (m *member) note(h heartbeat) (acknowledge bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s, isWitness := m.primary[h.Witness]; h.Ack && isWitness {
		m.primary[h.Witness] = s.afterAck(h, m.clock())
	} else if !h.Ack && h.Witness == m.Name {
		m.witness, acknowledge = m.witness.afterHeartbeat(h, m.clock())
	}
	return acknowledge
}

func (m *member) snapshot() (all []primaryState, now time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.primary)), m.clock()
}

// sendOrFence waits for no other machine, so that it fences in time.
func (m *member) sendOrFence(context.Context) (time.Duration, error) {
	all, now := m.snapshot()
	for _, s := range all {
		if s.mustFence(now) && m.IsPrimary() {
			m.Fence()
			supervisor.Logf("this primary has lost contact with %s, which may take over: stopping it", s.witness.name)
		}
		if s.sends(now) {
			m.socket.send(s.heartbeat(now), net.JoinHostPort(s.witness.host, fmt.Sprint(m.Port)))
		}
	}
	return heartbeatEvery, nil
}

// updatePermit logs no errors, because Patroni says when the servers are away.
func (m *member) updatePermit(ctx context.Context) (time.Duration, error) {
	all, now := m.snapshot()
	if len(all) == 0 && !m.IsPrimary() {
		return readEvery, nil
	}
	urgent := slices.ContainsFunc(all, func(s primaryState) bool { return s.permit.given() && !s.witnessAnswers(now) })
	if !urgent && now-m.readAt < readEvery {
		return heartbeatEvery, nil
	}
	m.readAt = now
	v, err := m.lock.read(ctx)
	if err != nil {
		return heartbeatEvery, nil
	}
	primary := m.IsPrimary()
	m.mu.Lock()
	withdraw := decidePermits(m.primary, v, primary, m.clock())
	m.mu.Unlock()
	if withdraw {
		_ = m.lock.withdraw(ctx, v.valid) // the next read shows whether it has worked
	}
	return heartbeatEvery, nil
}

func (m *member) watchPrimary(ctx context.Context) (time.Duration, error) {
	var due permit
	m.mu.Lock()
	m.witness, due = decideRelease(m.witness, m.clock())
	m.mu.Unlock()
	if !due.given() {
		return heartbeatEvery, nil
	}
	released, err := m.lock.release(ctx, due)
	if released {
		supervisor.Logf("the primary has been silent for %.0f s: released its lock", releaseAfter.Seconds())
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil && m.witness.permit == due {
		m.witness.permit = permit{}
	}
	return heartbeatEvery, nil
}
