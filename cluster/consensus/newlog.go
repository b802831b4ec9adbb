package consensus

import (
	"errors"
	"io"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"waypoint/cluster/raftnet"
	"waypoint/cluster/raftstore"
)

// NewLog describes the Raft files of a node that is not running.
type NewLog struct {
	Dir      string
	LogStore string // one of raftstore.Kinds; default: the kind in Dir, or raftstore.Default
	Tuning   Tuning
	Logger   hclog.Logger
}

// Create creates the files of a node that joins a cluster. They are empty, but they must exist,
// so that a start without them can tell that they were lost.
func Create(l NewLog) error {
	stores, err := l.open(true)
	if err != nil {
		return err
	}
	return stores.Close()
}

// Bootstrap creates the files of the only node of a new cluster. The log holds the
// configuration and then one entry with data, as if the leader of term 1 had
// appended it: the node applies it when it first becomes leader.
func Bootstrap(l NewLog, nodeID string, data []byte) error {
	stores, err := l.open(true)
	if err != nil {
		return err
	}
	_, trans := raft.NewInmemTransport(raft.ServerAddress(nodeID)) // The library needs a transport, but sends nothing.
	config := raftConfig(l.Logger.Named("raft"), l.Tuning, nodeID, nil)
	err = raft.BootstrapCluster(config, stores.Log, stores.Stable, stores.Snapshots, trans, onlyVoter(nodeID))
	if err == nil {
		err = stores.Log.StoreLog(&raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: data})
	}
	return errors.Join(err, stores.Close())
}

// CreateFrom creates the files of the only node of a cluster from a snapshot in data.
// index and term are those of the last entry that the snapshot contains.
func CreateFrom(l NewLog, nodeID string, index, term uint64, data io.Reader) error {
	stores, err := l.open(true)
	if err != nil {
		return err
	}
	_, trans := raft.NewInmemTransport(raft.ServerAddress(nodeID)) // The library needs a transport, but sends nothing.
	sink, err := stores.Snapshots.Create(raft.SnapshotVersionMax, index, term, onlyVoter(nodeID), index, trans)
	if err != nil {
		return errors.Join(err, stores.Close())
	}
	if _, err = io.Copy(sink, data); err != nil {
		return errors.Join(err, sink.Cancel(), stores.Close())
	}
	return errors.Join(sink.Close(), stores.Close())
}

// onlyVoter returns the configuration of a cluster of one node.
func onlyVoter(nodeID string) raft.Configuration {
	return raft.Configuration{Servers: []raft.Server{raftnet.Server(nodeID, raft.Voter)}}
}

func (l *NewLog) open(create bool) (*raftstore.Stores, error) {
	guard := raftstore.NewGuard(l.Tuning.Disk, func(err error) { l.Logger.Error("the disk fails", "error", err) })
	return raftstore.Open(l.Dir, raftstore.Options{Create: create, Kind: l.LogStore, Guard: guard, Logger: l.Logger})
}
