package consensus

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"
)

// Stats is what this node has done in consensus since it started.
type Stats struct {
	Commit   prometheus.Histogram // seconds until an entry of this leader was applied here
	Apply    prometheus.Histogram // seconds to apply an entry to the state
	Snapshot prometheus.Histogram // seconds to write a snapshot, taken here or received

	LeaderChanges atomic.Uint64 // how often this node learned of a new leader
	Forwarded     atomic.Uint64 // commands that it sent to the leader
	Rejected      atomic.Uint64 // attempts to apply a command that brought no result

	mu     sync.Mutex
	newest SnapshotStat
}

// SnapshotStat describes the newest snapshot of a node. It is zero if there is none.
type SnapshotStat struct {
	Index uint64 // index of the last log entry that the snapshot contains
	At    time.Time
}

func newStats(snapshots raft.SnapshotStore) (*Stats, error) {
	s := &Stats{
		Commit: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "waypoint_raft_commit_duration_seconds",
			Help:    "Time from the proposal of a log entry by this leader until it was committed and applied here.",
			Buckets: []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 5},
		}),
		Apply: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "waypoint_raft_apply_duration_seconds",
			Help:    "Time to apply a committed log entry to the state.",
			Buckets: []float64{.00005, .0001, .00025, .0005, .001, .0025, .005, .01, .05, .1, .5},
		}),
		Snapshot: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "waypoint_raft_snapshot_duration_seconds",
			Help:    "Time to write a snapshot, taken by this node or received from the leader.",
			Buckets: []float64{.1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300},
		}),
	}
	found, err := snapshots.List()
	if err == nil && len(found) > 0 {
		s.newest = SnapshotStat{Index: found[0].Index, At: takenAt(found[0].ID)}
	}
	return s, err
}

// takenAt returns when a snapshot was begun. The library keeps that only in the name,
// TERM-INDEX-MILLISECONDS.
func takenAt(id string) time.Time {
	milliseconds, err := strconv.ParseInt(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(milliseconds)
}

// NewestSnapshot describes the newest snapshot.
func (s *Stats) NewestSnapshot() SnapshotStat {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newest
}

// timedSnapshots records the snapshots that are written.
type timedSnapshots struct {
	raft.SnapshotStore
	stats *Stats
}

// Create implements raft.SnapshotStore.
func (t timedSnapshots) Create(
	version raft.SnapshotVersion,
	index, term uint64,
	configuration raft.Configuration,
	configurationIndex uint64,
	trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := t.SnapshotStore.Create(version, index, term, configuration, configurationIndex, trans)
	if err != nil {
		return nil, err
	}
	return &timedSink{SnapshotSink: sink, stats: t.stats, index: index, begun: time.Now()}, nil
}

type timedSink struct {
	raft.SnapshotSink
	stats *Stats
	index uint64
	begun time.Time
	done  bool // set by the first Close; the library closes a sink again after its writer has closed it
}

// Close implements raft.SnapshotSink.
func (s *timedSink) Close() error {
	again := s.done
	s.done = true
	if err := s.SnapshotSink.Close(); err != nil || again {
		return err
	}
	s.stats.Snapshot.Observe(time.Since(s.begun).Seconds())
	s.stats.mu.Lock()
	defer s.stats.mu.Unlock()
	s.stats.newest = SnapshotStat{Index: s.index, At: takenAt(s.ID())}
	return nil
}
