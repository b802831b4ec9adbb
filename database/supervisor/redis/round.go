package redis

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"waypoint/database/supervisor"
	"waypoint/internal/clock"
	"waypoint/internal/task"
)

// The pauses between rounds.
const (
	pauseWhileServing   = time.Second
	pauseWhileWaiting   = 250 * time.Millisecond
	pauseWhileRejoining = 500 * time.Millisecond
)

// roundResult is what a round leaves for the next one, besides the state.
type roundResult struct {
	failure  string // why an action has failed; empty if none has
	reported string // the State of the newest report
}

// round observes, decides and acts once.
func (m *member) round(ctx context.Context) (time.Duration, error) {
	if err := m.joinGroup(); err != nil {
		return 0, err
	}
	endSwitchover(ctx, m.ownRedis())
	o, err := m.observe(ctx)
	if err != nil || ctx.Err() != nil {
		return 0, err
	}
	var actions []action
	m.state, actions = decide(m.state, o)

	err = m.performAll(ctx, actions)
	if m.redis == nil && !m.state.rejoining {
		return 0, err // Redis could not be started
	}
	m.noteFailure(err)
	switch {
	case m.state.rejoining:
		return pauseWhileRejoining, nil
	case m.lastRound.reported == statePrimary || m.lastRound.reported == stateReplica:
		return pauseWhileServing, nil
	}
	return pauseWhileWaiting, nil
}

// noteFailure logs a failure once, however many rounds repeat it.
func (m *member) noteFailure(err error) {
	failure := ""
	if err != nil {
		failure = err.Error()
	}
	if failure != "" && m.lastRound.failure == "" {
		supervisor.Logf("cannot give Redis its role, trying again: %s", failure)
	}
	m.lastRound.failure = failure
}

func (m *member) ownRedis() client { return m.client(m.port, redisTimeout) }

// observe leaves out what does not answer in time. It fails only if this member's own disk cannot be read.
func (m *member) observe(ctx context.Context) (observation, error) {
	// The rounds of a member that may serve must not wait for a disk that stalls.
	if !m.mayServe() {
		own, err := readDisk(stateDir)
		if err != nil {
			return observation{}, err
		}
		m.disk = own
	}
	o := observation{lastFailed: m.lastRound.failure != "", disk: m.disk, unixTime: clock.Now().Unix()}
	o.draining = m.isDraining()
	if !m.state.rejoining {
		o.redis, _ = m.ownRedis().info(ctx)
	}
	o.now = m.clock()
	needed := m.state.needs(o)
	o.peerDisks = askEach(needed.peerDisks, func(number int) (disk, error) {
		return fetchDisk(ctx, number, m.password)
	})
	o.peers = askEach(needed.peers, func(number int) (*info, error) {
		return m.client(redisPorts+number, redisTimeout).info(ctx)
	})
	// The votes come last, so that they are as fresh as possible when they are counted.
	votes := askEach(needed.sentinels, func(number int) (vote, error) {
		return m.client(sentinelPorts+number, sentinelTimeout).vote(ctx)
	})
	for _, number := range needed.sentinels {
		if v, answered := votes[number]; answered {
			o.votes = append(o.votes, v)
		}
	}
	o.now = m.clock()
	return o, nil
}

// isDraining reports whether the servers name this member as the one whose machine is being drained. Servers before
// release 0.3 send no such file.
func (m *member) isDraining() bool {
	name, _ := os.ReadFile(supervisor.ConfigDir + "/draining")
	return strings.TrimSpace(string(name)) == m.name
}

// askEach asks members at the same time, and returns the answers by their numbers. It returns nil only if nobody was
// asked.
func askEach[T any](numbers []int, ask func(number int) (T, error)) map[int]T {
	if len(numbers) == 0 {
		return nil
	}
	answers := map[int]T{}
	var mu sync.Mutex
	var calls task.WaitGroup
	for _, number := range numbers {
		calls.Go(func() {
			answer, err := ask(number)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[number] = answer
			}
		})
	}
	calls.Wait()
	return answers
}

func (m *member) performAll(ctx context.Context, actions []action) error {
	for _, a := range actions {
		if err := m.perform(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) perform(ctx context.Context, a action) error {
	redis := m.ownRedis()
	switch a.kind {
	case startAsPrimary:
		return m.startRedis(0)
	case startAsReplica:
		return m.startRedis(a.primary)
	case startServing:
		return redis.do(ctx, command{"ACL", "SETUSER", m.proxyUser, "on"})
	case stopServing:
		return redis.do(ctx,
			command{"ACL", "SETUSER", m.proxyUser, "off"},
			command{"CLIENT", "KILL", "USER", "default"}, // the user of apps
		)
	case makeEligible:
		return redis.do(ctx, command{"CONFIG", "SET", "replica-priority", eligiblePriority})
	case makeIneligible:
		return redis.do(ctx, command{"CONFIG", "SET", "replica-priority", 0})
	case follow:
		supervisor.Logf("member %d is the primary now: following it", a.primary)
		return redis.do(ctx, command{"REPLICAOF", "127.0.0.1", redisPorts + a.primary})
	case markSynced:
		return m.markSynced(a.position)
	case markReplicated:
		return m.markReplicated()
	case requireReplica:
		return redis.requireReplicas(ctx, 1)
	case publishReport:
		m.lastRound.reported = a.report.State
		m.publisher.Set(a.report.text())
		return nil
	}
	panic(fmt.Sprint("unknown action ", a.kind))
}

// markSynced leaves a position to writePosition. It waits for the disk only for the first position, and when a replica
// has reached another run, which must be on the disk before the replica becomes eligible.
func (m *member) markSynced(at position) error {
	if !m.disk.synced {
		err := writeSynced(stateDir, at)
		m.disk.synced = err == nil
		return err
	}
	m.unwritten.Store(&at)
	if !m.mayServe() && at.ReplicationID != m.disk.position.ReplicationID {
		return writeSynced(stateDir, at)
	}
	return nil
}

func (m *member) markReplicated() error {
	if m.disk.replicated {
		return nil
	}
	err := writeReplicated(stateDir)
	m.disk.replicated = err == nil
	return err
}

// writePosition is the round of a loop of its own, so that a disk that stalls does not delay fencing.
func (m *member) writePosition(context.Context) (time.Duration, error) {
	if at := m.unwritten.Swap(nil); at != nil {
		_ = writeSynced(stateDir, *at) // after a failure, the disk only understates how new the data is
	}
	return writeEvery, nil
}
