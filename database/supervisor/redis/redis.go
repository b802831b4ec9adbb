// Package redis supervises a member of a Redis database. Sentinel chooses the primary. The supervisor gives Sentinel
// addresses that last, keeps it from choosing a member with old data or none, and lets apps reach a primary only while
// most Sentinels name it. Its rules are in decide.go.
//
// While a database is upgraded, the other members may run the scripts in package legacy. The ports, the IDs of the
// Sentinels and the files in the directory "state" are therefore the same as there.
package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"waypoint/database/supervisor"
	"waypoint/database/supervisor/publish"
	"waypoint/internal/task"
)

// stopLimit is how long Redis may take to shut down. It waits up to 10 s for its replicas, and the entrypoint allows 25
// s.
const stopLimit = 22 * time.Second

// report is the value of the member's key in the lock. The servers read it with the type published of their engine.
type report struct {
	State    string        `json:"state"` // statePrimary, stateReplica, or a text for display
	Epoch    int64         `json:"epoch"`
	Primary  int           `json:"primary"` // the member itself, or the one that it follows
	Lags     map[int]int64 `json:"lags,omitempty"`
	Task     string        `json:"task"` // of the swarm, which runs this container
	Draining bool          `json:"draining,omitempty"`
}

// The states of a member that serves.
const (
	statePrimary = "primary"
	stateReplica = "replica"
)

func (r report) text() string {
	r.Task = os.Getenv("TASK")
	text, _ := json.Marshal(r) // it has only strings and numbers
	return string(text)
}

// member is the supervisor of this container.
type member struct {
	identity
	clock      supervisor.Clock
	group      *task.Group
	publisher  *publish.Publisher
	volumeLock *os.File

	redis     *supervisor.Program // nil until it is started
	inGroup   bool                // Sentinel and the programs that it needs have been started
	state     state
	lastRound roundResult
	disk      disk // as it was last read, with the marks that were made since
	// unwritten is the newest position, until writePosition has taken it.
	unwritten atomic.Pointer[position]
}

// Run runs the member until it gets SIGTERM or SIGINT. An error means that it cannot start, or must not go on.
func Run(ctx context.Context) error {
	signal.Ignore(syscall.SIGHUP) // the servers have changed the settings, which each round reads anyway
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	settings, err := supervisor.ReadSettings()
	if err != nil {
		return err
	}
	m := &member{}
	if m.identity, err = readIdentity(settings); err != nil {
		return err
	}
	if m.volumeLock, err = lockVolume(ctx); err != nil {
		return err
	}
	defer m.volumeLock.Close()
	if err := prepareVolume(); err != nil {
		return err
	}

	m.clock = supervisor.NewClock()
	m.publisher = publish.New(m.name, m.number, m.clock, report{State: "starting"}.text())
	m.group = task.NewGroup(ctx)
	m.group.Go("", m.publisher.Run)
	m.group.Go("", func(ctx context.Context) error {
		// Redis stops first, and waits until its replicas have all writes. The other programs end with the supervisor.
		defer m.stopRedis()
		return m.supervise(ctx, settings)
	})
	err = m.group.Wait()
	m.publisher.Withdraw(context.WithoutCancel(ctx))
	if ctx.Err() != nil {
		return nil
	}
	return err
}

func (m *member) supervise(ctx context.Context, settings supervisor.Settings) error {
	if err := m.begin(ctx, settings); err != nil {
		return err
	}
	slow := func() time.Duration { return supervisor.SlowHangLimit }
	m.group.Go("", supervisor.Loop{Name: "writer of the position", Round: m.writePosition, Limit: slow}.Run)
	return supervisor.Loop{Name: "supervisor of Redis", Round: m.round, Limit: m.hangLimit}.Run(ctx)
}

// hangLimit is short only for a primary that may serve and may be replaced. Any other member has nothing to fence:
// even if Sentinel promotes it, apps cannot reach it without its supervisor. Such a member may wait for a slow disk.
func (m *member) hangLimit() time.Duration {
	if m.mayServe() && m.disk.replicated {
		return supervisor.HangLimit
	}
	return supervisor.SlowHangLimit
}

func (m *member) mayServe() bool { return m.state.serving != off || m.lastRound.failure != "" }

// begin starts Redis if this member is the primary by itself. Otherwise the rounds start it when the Sentinels agree.
func (m *member) begin(ctx context.Context, settings supervisor.Settings) error {
	members, err := settings.Int("members")
	if err != nil {
		return err
	}
	own, err := readDisk(stateDir)
	if err != nil {
		return err
	}
	mode := decideStart(m.number, members, settings["creating"] != "", own)
	m.disk = own
	m.state = newState(m.number, mode == rejoinOthers, own.position)
	switch mode {
	case refuseToStart:
		return errors.New(`this member has lost its data, and will not begin empty: use "waypoint restore -newest -as=COPY DATABASE"`)
	case rejoinOthers:
		return writeReplicated(stateDir)
	case createData:
		if err := m.createData(ctx, settings["origin"] != ""); err != nil {
			return err
		}
	}
	m.state.answeredAt = m.clock()
	return m.startRedis(0)
}

// createData removes what an earlier attempt has left, and restores a backup if the database has an origin.
func (m *member) createData(ctx context.Context, restore bool) error {
	if err := os.RemoveAll(dataDir); err != nil {
		return err
	}
	if err := os.Mkdir(dataDir, 0o700); err != nil {
		return err
	}
	if !restore {
		return nil
	}
	m.publisher.Set(report{State: "restoring"}.text())
	if err := supervisor.Action(ctx, "restore").Run(); err != nil {
		return fmt.Errorf("restore the backup: %w", err)
	}
	return nil
}

// startRedis starts a replica of the member with a number, or with 0 a primary.
func (m *member) startRedis(primary int) error {
	own, err := readDisk(stateDir)
	if err != nil {
		return err
	}
	if err := m.writeRedisConfig(own.replicated, primary); err != nil {
		return err
	}
	m.redis, err = m.launch("Redis", "redis-server", redisFile)
	return err
}

func (m *member) stopRedis() {
	if m.redis != nil {
		m.redis.Stop(stopLimit)
	}
}

// joinGroup starts what a member needs beside Redis when the database has several members. It may get those at any
// time.
func (m *member) joinGroup() error {
	if m.inGroup {
		return nil
	}
	settings, err := supervisor.ReadSettings()
	if err != nil {
		return err
	}
	members, err := settings.Int("members")
	if err != nil || members == 1 {
		return err
	}
	if err := m.writeGroupConfigs(); err != nil {
		return err
	}
	_, errForwarder := m.launch("HAProxy", "haproxy", "-db", "-q", "-f", forwarderFile)
	_, errSentinel := m.launch("Sentinel", "redis-server", sentinelFile, "--sentinel")
	_, errRsync := m.launch("rsync", "rsync", "--daemon", "--no-detach", "--config="+rsyncFile)
	m.group.Go("", supervisor.Maintain)
	m.inGroup = true
	return errors.Join(errForwarder, errSentinel, errRsync)
}

// launch starts a program without which the member ends. The program holds the lock of the volume too, for as long as
// it could write there.
func (m *member) launch(name, path string, args ...string) (*supervisor.Program, error) {
	cmd := exec.Command(path, args...)
	cmd.ExtraFiles = []*os.File{m.volumeLock}
	program, err := supervisor.Start(name, cmd)
	if err == nil {
		m.group.Go("", program.Watch)
	}
	return program, err
}
