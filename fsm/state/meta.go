package state

import (
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
)

// Meta describes the state itself.
type Meta struct {
	ClusterID   string
	Epoch       string    // a ULID, which grows whenever the history is replaced
	Index       uint64    // Raft index of the newest entry that was applied as a whole
	Time        time.Time // time of the entry at Index; zero before the first entry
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

// SwarmSecret is the name of the sealed value that describes the swarm of the cluster's machines.
// The name is also the value's associated data.
const SwarmSecret = "swarm"

// The names of other secrets.
const (
	// GossipKeySecret is the key that encrypts gossip.
	GossipKeySecret = "gossip-key"
	// DeriveKeySecret is the key from which other keys are derived.
	DeriveKeySecret = "derive-key"
	// RootKeySecret is an empty value that is sealed with the root key which all nodes use, and so names that key.
	// It is missing until the first root key is replaced.
	RootKeySecret = "root-key"
	// SSOSecret holds the settings of single sign-on. It is missing while single sign-on is off.
	SSOSecret = "sso"
)

// SecretAAD returns the associated data that a secret is sealed with.
func SecretAAD(name string) []byte {
	if name == SwarmSecret {
		return []byte(name)
	}
	return []byte("secret/" + name)
}

// Meta returns the state's metadata. It is never watched, since every entry
// changes it: use Store.WaitIndex.
func (tx *Tx) Meta() Meta { return metaOf(tx.metaRow()) }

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
func (tx *Tx) metaRow() *commandpb.Meta {
	unwatched := *tx
	unwatched.watches = nil
	row := tx.tables.meta.get(&unwatched, key{}.str("meta"))
	if row == nil {
		return &commandpb.Meta{}
	}
	return row
}

// Secret returns the sealed value of that name.
func (tx *Tx) Secret(name string) []byte { return tx.SecretRow(name).GetSealed() }

// SecretRow returns the secret of that name, or nil.
func (tx *Tx) SecretRow(name string) *commandpb.Secret {
	return tx.tables.secrets.get(tx, key{}.str(name))
}

// SetCluster records which cluster this is. The index and time stay.
func (w *WriteTx) SetCluster(id, epoch string, nodeVersion uint32) {
	meta := proto.CloneOf(w.metaRow())
	meta.ClusterId = id
	meta.Epoch = epoch
	meta.NodeVersion = nodeVersion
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
