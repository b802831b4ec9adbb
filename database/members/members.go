// Package members derives from the state what servers know about the members of a database: their
// configuration, and how they are. It writes nothing.
package members

import (
	"fmt"
	"maps"
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/api/entrypointpb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// Open opens a sealed value.
type Open func(envelope, aad []byte) ([]byte, error)

// Secrets decrypts the secrets of a database.
func Secrets(db *databasepb.Database, open Open) (*databasepb.Secrets, error) {
	secrets := &databasepb.Secrets{}
	plain, err := open(db.GetSealed(), state.DatabaseAAD(db.GetId()))
	if err == nil {
		err = proto.Unmarshal(plain, secrets)
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the secrets of database %s: %w", db.Name(), err)
	}
	return secrets, nil
}

// Config returns what the entrypoints of a database's members get.
func Config(
	tx *state.Tx, db *databasepb.Database, open Open, grant Grant, lock database.Lock,
) (*entrypointpb.Config, error) {
	if db == nil {
		return nil, errs.New(errs.NotFound, "the database has been destroyed")
	}
	engine, err := engines.Find(db.GetSpec().GetEngine())
	if err != nil {
		return nil, err
	}
	secrets, err := Secrets(db, open)
	if err != nil {
		return nil, err
	}
	config := &entrypointpb.Config{Reload: entrypointpb.Reload_RELOAD_SIGNAL, Signal: int32(syscall.SIGHUP)}
	effective := withGateway(tx, db, grant)
	if !tx.IsBlocked(db) {
		effective.Spec.BlockedBy = ""
	}
	files := engine.Files(effective, secrets, lock)
	maps.Copy(files, engine.DrainFiles(db, Draining(tx, db), onSpare(tx, db)))
	if store := db.GetSpec().GetStore(); store.GetGateway() {
		// Files are written in the order of their names, so this one follows all others that describe the store.
		files["store-path"] = store.GetPath() + "\n"
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		config.Files = append(config.Files, &entrypointpb.ConfigFile{
			Name:    name,
			Path:    database.ConfigDir + "/" + name,
			Mode:    0o600,
			Content: files[name],
		})
	}
	return config, nil
}

// Grant adds a gateway, a key and a password to a store in the cluster's bucket. It returns other stores as they are.
type Grant func(tx *state.Tx, store *backuppb.Store, readOnly bool) (*backuppb.Store, error)

// withGateway returns a copy of a database whose stores in the cluster's bucket can be used. The origin can only be
// read, and only until the database has its data.
func withGateway(tx *state.Tx, db *databasepb.Database, grant Grant) *databasepb.Database {
	usable := func(store *backuppb.Store, readOnly bool) *backuppb.Store {
		granted, err := grant(tx, store, readOnly)
		if err != nil {
			// The members must run anyway. Their backups fail, which raises an alarm.
			return &backuppb.Store{Gateway: true, Bucket: store.GetBucket(), Path: store.GetPath()}
		}
		return granted
	}
	db = proto.CloneOf(db)
	db.Spec.Store = usable(db.GetSpec().GetStore(), false)
	if origin := db.GetSpec().GetOrigin(); origin != nil && db.GetState() == databasepb.State_STATE_CREATING {
		origin.Store = usable(origin.GetStore(), true)
	}
	return db
}

// Observe returns what the members of a database say about themselves, see database.Engine.
func Observe(tx *state.Tx, db *databasepb.Database) (members map[string]database.Observed, synchronous bool) {
	engine, err := engines.Find(db.GetSpec().GetEngine())
	if err != nil {
		return nil, false // a newer server has recorded a database with an engine that this release lacks
	}
	var keys []database.Key
	for _, key := range tx.LockKeys(db.GetId(), "") {
		keys = append(keys, database.Key{Name: string(key.GetKey()), Value: key.GetValue(), Lease: key.GetLease()})
	}
	return engine.Observe(keys)
}
