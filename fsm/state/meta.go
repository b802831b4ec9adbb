package state

import (
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
)

// Meta describes the state itself.
type Meta struct {
	ClusterID   string
	Epoch       string    // ULID; a greater one when history was replaced
	Index       uint64    // Raft index of the newest entry that was applied as a whole
	Time        time.Time // that entry's; zero before the first
	NodeVersion uint32    // active version of the node protocol
	// DeletedVersion is the highest version of a configuration variable that was deleted.
	DeletedVersion uint64
}

func metaTable() *table[*commandpb.Meta] {
	return &table[*commandpb.Meta]{
		name: "meta",
		id:   func(k key, _ *commandpb.Meta) key { return k.str("meta") },
	}
}

func secretTable() *table[*commandpb.Secret] {
	return &table[*commandpb.Secret]{
		name: "secrets",
		id:   func(k key, s *commandpb.Secret) key { return k.str(s.GetName()) },
	}
}

// SwarmSecret is the name of the sealed value that describes the swarm of the cluster's machines, and
// its associated data.
const SwarmSecret = "swarm"

// The names of other secrets.
const (
	GossipKeySecret = "gossip-key" // encrypts gossip
	DeriveKeySecret = "derive-key" // others are derived from it
	RootKeySecret   = "root-key"   // nothing, sealed with the root key that all nodes use; missing before that was replaced
	SSOSecret       = "sso"        // the settings of single sign-on; missing while that is off
)

// SecretAAD returns the associated data that a secret is sealed with.
func SecretAAD(name string) []byte {
	if name == SwarmSecret {
		return []byte(name)
	}
	return []byte("secret/" + name)
}

type metaQueries struct{ *reader }

// Meta returns the state's metadata. It is never watched, since every entry
// changes it: use Store.WaitIndex.
func (q metaQueries) Meta() Meta { return metaOf(q.metaRow()) }

func metaOf(row *commandpb.Meta) Meta {
	m := Meta{
		ClusterID:      row.GetClusterId(),
		Epoch:          row.GetEpoch(),
		Index:          row.GetIndex(),
		NodeVersion:    row.GetNodeVersion(),
		DeletedVersion: row.GetDeletedVersion(),
	}
	if row.GetTime() != 0 {
		m.Time = time.Unix(0, row.GetTime()).UTC()
	}
	return m
}

// metaRow returns an empty row in a new state.
func (q metaQueries) metaRow() *commandpb.Meta {
	unwatched := *q.reader
	unwatched.watches = nil
	row := q.tables.meta.get(&unwatched, key{}.str("meta"))
	if row == nil {
		return &commandpb.Meta{}
	}
	return row
}

// Secret returns the sealed value of that name.
func (q metaQueries) Secret(name string) []byte { return q.SecretRow(name).GetSealed() }

// SecretRow returns the secret of that name, or nil.
func (q metaQueries) SecretRow(name string) *commandpb.Secret {
	return q.tables.secrets.get(q.reader, key{}.str(name))
}

// SetCluster records which cluster this is. The index and time stay.
func (w *WriteTx) SetCluster(id, epoch string, nodeVersion uint32) {
	meta := proto.CloneOf(w.metaRow())
	meta.ClusterId, meta.Epoch, meta.NodeVersion = id, epoch, nodeVersion
	Put(w, meta)
}

// SetNodeVersion records the active version of the node protocol.
func (w *WriteTx) SetNodeVersion(version uint32) {
	meta := proto.CloneOf(w.metaRow())
	meta.NodeVersion = version
	Put(w, meta)
}

// SetDeletedVersion records the highest version of a configuration variable that was deleted.
func (w *WriteTx) SetDeletedVersion(version uint64) {
	meta := proto.CloneOf(w.metaRow())
	meta.DeletedVersion = version
	Put(w, meta)
}
