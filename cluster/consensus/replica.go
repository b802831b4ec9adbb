package consensus

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/cluster/asynclog"
	"waypoint/cluster/raftnet"
	"waypoint/cluster/raftstore"
	"waypoint/fsm/state"
	"waypoint/internal/task"
	"waypoint/protocol"
)

const (
	// pooledConns is the number of pooled connections to each Raft peer.
	pooledConns = 3
	// maxInflight is the number of messages in flight to each follower: two with
	// entries, as in the library, and one with a commit index.
	maxInflight = 3
	// maxAppend is the number of log entries in one message to a follower. Each may
	// hold many commands, up to maxEntry bytes.
	maxAppend = 64
	// maxNotifications is the room for Raft's notifications of leadership before Run.
	maxNotifications = 16
)

// Replica is this node's member of the Raft group: the library with its stores and its
// transport.
type Replica struct {
	Raft      *asynclog.Raft
	Transport *raftnet.Transport
	Stores    *raftstore.Stores
	Disk      *raftstore.Guard
	Stats     *Stats
	Fatal     *Fatal
	Heartbeat time.Duration // how long followers wait for the leader before an election

	id            string
	store         *state.Store
	notifications chan bool // Raft sends here when it gains or loses leadership, and blocks if it is full
	stopping      chan struct{}
}

func openReplica(cfg *Config) (_ *Replica, err error) {
	r := &Replica{
		Heartbeat:     cfg.Tuning.Heartbeat,
		id:            cfg.NodeID,
		store:         cfg.Store,
		notifications: make(chan bool, maxNotifications),
		stopping:      make(chan struct{}),
	}
	logger := func(name string) hclog.Logger {
		return newRaftLogger(cfg.Logger.Named(name), time.Now, r.stopping)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.close())
		}
	}()
	r.Fatal = newFatal(func(err error) { r.onFatal(cfg, err) })
	r.Disk = raftstore.NewGuard(cfg.Tuning.Disk, r.Fatal.Report)
	r.Stores, err = raftstore.Open(cfg.Dir, raftstore.Options{
		Kind:   cfg.LogStore,
		Guard:  r.Disk,
		Logger: logger("raft"),
		Verify: func(snapshot io.Reader) error {
			return state.VerifySnapshot(&pacedReader{snapshot, newPacer(r.stopping)})
		},
	})
	if err != nil {
		return nil, err
	}
	if r.Stats, err = newStats(r.Stores.Snapshots); err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	network := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream:          cfg.Stream,
		MaxPool:         pooledConns,
		MaxRPCsInFlight: maxInflight,
		Timeout:         cfg.Tuning.IO,
		Logger:          logger("raft-net"),
	})
	r.Transport = raftnet.NewTransport(network, raftnet.Node{HandleIfFollowing: r.handleIfFollowing, Leads: r.leads})
	r.Raft, err = asynclog.Start(asynclog.Config{
		Raft:      raftConfig(logger("raft"), cfg.Tuning, cfg.NodeID, r.notifications),
		FSM:       replicaFSM{cfg.FSM, r.Stats, r.stopping},
		Log:       r.Stores.Log,
		Stable:    r.Stores.Stable,
		Snapshots: timedSnapshots{r.Stores.Snapshots, r.Stats},
		Transport: r.Transport,
		OnAppend:  r.Transport.Appending,
		Fatal:     r.Fatal.Report,
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// onFatal silences this node, so that the others elect a leader, and reports why.
func (r *Replica) onFatal(cfg *Config, err error) {
	if r.Transport != nil {
		r.Transport.Mute()
	}
	if cfg.OnFatal != nil {
		cfg.OnFatal(err)
	}
	// Logging comes last, because the log may go to a disk that hangs too.
	cfg.Logger.Error("this node cannot go on", "error", err)
}

// close closes the open parts in reverse order.
func (r *Replica) close() error {
	close(r.stopping)
	var failed []error
	closing := func(name string, err error) {
		if err != nil {
			failed = append(failed, fmt.Errorf("close %s: %w", name, err))
		}
	}
	if r.Raft != nil {
		closing("Raft", r.Raft.Close())
	}
	if r.Transport != nil {
		closing("Raft transport", r.Transport.Close())
	}
	if r.Stores != nil {
		closing("Raft log", r.Stores.Close())
	}
	return errors.Join(failed...)
}

// Servers returns the newest configuration of Raft that this node knows of.
func (r *Replica) Servers() []raft.Server {
	future := r.Raft.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// Check waits until Raft's main loop has taken a call and the state can be read, which shows that neither is stuck.
// A server without a leader passes, since no restart would bring one.
func (r *Replica) Check(ctx context.Context) error {
	answered := make(chan struct{})
	ask := func() {
		defer close(answered)
		_ = r.Raft.VerifyLeader().Error() // A follower's refusal is an answer too.
		r.store.Meta()
	}
	task.Start(ask, func(error) {})

	select {
	case <-answered:
		return nil
	case <-ctx.Done():
		return errors.New("the state machine or Raft does not answer")
	}
}

// ContactWindow is how recent an answer of a peer must be for it to count as
// reachable.
func (r *Replica) ContactWindow() time.Duration { return 4 * r.Heartbeat }

// SilenceLimit is for how long a leader or a peer must be missing before that counts as a failure, and not as an
// election or a busy moment.
func (r *Replica) SilenceLimit() time.Duration { return max(protocol.LeaderlessTimeout, 5*r.Heartbeat) }

// InContact reports whether a peer has answered this leader recently.
func (r *Replica) InContact(id string, now time.Time) bool {
	c, ok := r.Transport.Contact(raft.ServerID(id))
	return ok && now.Sub(c.At) < r.ContactWindow()
}

// Silence returns for how long a peer has not answered this leader. It is 0 for the node itself.
func (r *Replica) Silence(id string, now time.Time) time.Duration {
	if id == r.id {
		return 0
	}
	c, _ := r.Transport.Contact(raft.ServerID(id)) // A peer that has never answered has the zero time.
	return now.Sub(c.At)
}

// Majority returns how many voters are a quorum among the given number of voters.
func Majority(voters int) int { return voters/2 + 1 }

// otherVoters returns the other nodes that vote, and how many of them are a
// majority together with this node.
func (r *Replica) otherVoters() (need int, others []string) {
	voters, self := 0, 0
	for _, s := range r.Servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == r.id {
			self = 1
		} else {
			others = append(others, string(s.ID))
		}
	}
	return Majority(voters) - self, others
}

func (r *Replica) leaderID() string {
	_, id := r.Raft.LeaderWithID()
	return string(id)
}

// isLeader reports whether Raft on this node leads in that term.
func (r *Replica) isLeader(term uint64) bool {
	return r.Raft.State() == raft.Leader && r.Raft.CurrentTerm() == term
}

// leads reports whether this node leads in the term, and the node with the id is a member.
func (r *Replica) leads(id raft.ServerID, term uint64) bool {
	return r.isLeader(term) && slices.ContainsFunc(r.Servers(), func(s raft.Server) bool { return s.ID == id })
}

// handleIfFollowing runs handle if a heartbeat of the term changes nothing here, because this node
// already follows in that term. The node stays in the term while handle runs.
func (r *Replica) handleIfFollowing(term uint64, handle func()) bool {
	return r.Stores.Stable.HoldTerm(term, func() bool {
		if r.Raft.State() != raft.Follower || r.Raft.CurrentTerm() != term {
			return false
		}
		handle()
		return true
	})
}

func raftConfig(logger hclog.Logger, tune Tuning, nodeID string, notify chan<- bool) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = raft.ServerID(nodeID)
	conf.Logger = logger
	conf.HeartbeatTimeout = tune.Heartbeat
	conf.ElectionTimeout = tune.Election
	conf.LeaderLeaseTimeout = tune.Lease
	conf.CommitTimeout = tune.Commit
	conf.MaxAppendEntries = maxAppend
	conf.SnapshotThreshold = tune.SnapshotAfter
	conf.SnapshotInterval = tune.SnapshotEvery
	conf.TrailingLogs = tune.TrailingLogs
	conf.NoLegacyTelemetry = true
	conf.NotifyCh = notify
	return conf
}
