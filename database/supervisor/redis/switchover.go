package redis

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"waypoint/database/supervisor"
	"waypoint/internal/task"
)

// A switchover runs in a process of its own. It tells the supervisor through two files when to accept writes again. The
// scripts of release 0.2 use the same files, so either kind of switchover works with either kind of supervisor.
const (
	switchoverLock = supervisor.ConfigDir + "/switchover.lock" // locked while a switchover runs
	refusingFile   = supervisor.ConfigDir + "/refusing"        // exists while Redis may refuse writes
)

// moreThanAll is a number of replicas that no primary has.
const moreThanAll = 3

// Switchover hands the role of this primary to a replica. It refuses writes until the replicas have them all.
// Sentinel's FAILOVER alone would lose the writes that arrive meanwhile, and CLIENT PAUSE would stop Sentinel's own
// messages.
func Switchover(ctx context.Context) error {
	settings, err := supervisor.ReadSettings()
	if err != nil {
		return err
	}
	id, err := readIdentity(settings)
	if err != nil {
		return err
	}
	redis := id.client(id.port, redisTimeout)
	sentinel := id.client(sentinelPorts+id.number, redisTimeout)

	var lock *os.File
	locked := await(ctx, 2*time.Second, func() bool {
		lock, err = tryLock(switchoverLock)
		return err == nil
	})
	if !locked {
		return errors.New("another switchover is running")
	}
	defer lock.Close()
	if !await(ctx, 20*time.Second, func() bool { return sentinel.knowsEligibleReplica(ctx) }) {
		//lint:ignore ST1005 Sentinel is the name of a program.
		return errors.New("Sentinel knows no replica that could take over")
	}
	if err := drainWrites(ctx, id); err != nil {
		return err
	}

	// Writes must not begin again before Sentinel has finished, and they would as soon as this process ends.
	signal.Ignore(syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	if err := sentinel.do(ctx, command{"SENTINEL", "FAILOVER", groupName}); err != nil {
		//lint:ignore ST1005 Sentinel is the name of a program.
		return fmt.Errorf("Sentinel refuses: %w", err)
	}
	demoted := await(ctx, 30*time.Second, func() bool {
		now, err := redis.info(ctx)
		return err == nil && !now.primary
	})
	if !demoted {
		return errors.New(`no replica has taken over within 30 s: see "waypoint logs"`)
	}
	return nil
}

// drainWrites makes this primary refuse writes, and waits until its replicas have all earlier ones.
func drainWrites(ctx context.Context, id identity) error {
	if err := writeFile(refusingFile, ""); err != nil {
		return err
	}
	if err := id.client(id.port, time.Minute).requireReplicas(ctx, moreThanAll); err != nil {
		return fmt.Errorf("refuse writes: %w", err)
	}
	redis := id.client(id.port, redisTimeout)
	last, err := redis.info(ctx)
	if err != nil || !last.primary {
		return fmt.Errorf("%s is not the primary any more", id.name)
	}
	caughtUp := await(ctx, 10*time.Second, func() bool {
		now, err := redis.info(ctx)
		return err == nil && replicasHave(now, last.offset)
	})
	if !caughtUp {
		return fmt.Errorf("the replicas have not caught up within 10 s: %s stays the primary", id.name)
	}
	return nil
}

// replicasHave reports whether a primary has a replica, and all its replicas are at an offset or beyond.
func replicasHave(primary *info, offset int64) bool {
	for _, reached := range primary.replicas {
		if reached < offset {
			return false
		}
	}
	return len(primary.replicas) > 0
}

// await reports whether a condition has become true within the limit.
func await(ctx context.Context, limit time.Duration, condition func() bool) bool {
	clock := supervisor.NewClock()
	for !condition() {
		if clock() >= limit || task.Sleep(ctx, 100*time.Millisecond) != nil {
			return false
		}
	}
	return true
}

// endSwitchover accepts writes again when a switchover has ended, in whatever way. After a failure, the next round
// tries again.
func endSwitchover(ctx context.Context, redis client) {
	if !supervisor.Exists(refusingFile) {
		return
	}
	lock, err := tryLock(switchoverLock)
	if err != nil {
		return
	}
	defer lock.Close()
	if redis.requireReplicas(ctx, 1) == nil {
		_ = os.Remove(refusingFile)
	}
}
