package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"

	"waypoint/api/clusterpb"
	"waypoint/api/versionpb"
	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/pki"
	"waypoint/cluster/secrets"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/fsm/state/archive"
	"waypoint/internal/clock"
	"waypoint/internal/ids"
	"waypoint/internal/seal"
	"waypoint/protocol"
)

// Archived is a snapshot archive whose state is loaded, and the secrets in it. It must be
// closed.
type Archived struct {
	*archive.Archive
	Store *state.Store

	file      *os.File
	keyring   *seal.Keyring
	authority *pki.CA
	gossipKey []byte
}

// LoadArchive loads and checks all of the archive at path. With the path of a root keyring, it
// also checks that the keyring opens the archive's secrets.
func LoadArchive(path, keyring string, build *versionpb.Build) (*Archived, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errs.New(errs.Invalid, "open the archive: %w", err)
	}
	a, err := loadArchive(file, keyring, build)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("archive %s: %w", path, err), file.Close())
	}
	return a, nil
}

// Close closes the file.
func (a *Archived) Close() error { return a.file.Close() }

func loadArchive(file *os.File, keyring string, build *versionpb.Build) (*Archived, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	opened, err := archive.Open(file, info.Size())
	if err != nil {
		return nil, err
	}
	a := &Archived{Archive: opened, file: file}
	a.Store, err = opened.Load(build)
	if err != nil || keyring == "" {
		return a, err
	}
	if a.keyring, err = seal.Load(keyring); err != nil {
		return nil, errs.New(errs.Invalid, "read the root keyring %s: %w", keyring, err)
	}
	sealed := &secrets.Secrets{Store: a.Store, Keyring: a.keyring}
	_, deriveErr := sealed.Derive("")
	a.authority, err = sealed.CA()
	if err == nil {
		a.gossipKey, err = sealed.GossipKey()
	}
	if err := errors.Join(err, deriveErr); err != nil {
		return nil, errs.New(errs.Invalid, "%s does not open its secrets: "+
			"use the keyring that a node of cluster %s had when the archive was made, "+
			"or a newer one (\"waypoint operator keyring export\"): %w", keyring, a.About.GetClusterId(), err)
	}
	return a, nil
}

// Restore makes the only node of a cluster from a snapshot archive and the root keyring, in
// an empty data directory. The cluster has the id, authority, tokens and secrets of the
// archived cluster, and a newer epoch. cfg.Store and cfg.FSM must be new; they are not used
// afterwards. After an interruption it starts from the beginning.
func Restore(ctx context.Context, cfg Config, path, keyring string) error {
	if err := restore(ctx, &cfg, path, keyring); err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	return nil
}

func restore(ctx context.Context, cfg *Config, path, keyring string) error {
	if err := cfg.setDefaults(); err != nil {
		return err
	}
	dir, err := datadir.Create(cfg.DataDir)
	if err != nil {
		return err
	}
	a, err := LoadArchive(path, keyring, cfg.Build)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	err = checkNoneRuns(ctx, cfg, a.About.GetClusterId(), a.authority.Chain, addrsOf(a.About.GetMembers()))
	if err == nil {
		err = a.create(cfg, dir)
	}
	return errors.Join(err, a.Close(), dir.Close())
}

// create makes the node in dir.
func (a *Archived) create(cfg *Config, dir *datadir.Dir) error {
	meta := a.Store.Meta()
	now := clock.Later(clock.Now(), meta.Time)
	m := &datadir.Material{
		Node: datadir.Node{
			ClusterID: meta.ClusterID,
			NodeID:    ids.New(),
			Name:      cfg.Name,
			Epoch:     nextEpoch(meta, now),
		},
		Trusted:   state.Trusted(a.Store.Read().Authority()),
		Keyring:   a.keyring,
		GossipKey: a.gossipKey,
	}
	if err := dir.Begin(datadir.Pending{Operation: "restore", NodeID: m.Node.NodeID}); err != nil {
		return err
	}
	node := cfg.newNode(m.Node.NodeID)
	// A new cluster has no probation. The archive itself is its way back.
	if protocol.OnProbation(cfg.Build, meta.NodeVersion) {
		node.Probation = &clusterpb.Probation{Finalizing: true}
	}
	if err := certify(a.authority, m, node, clock.Now()); err != nil {
		return err
	}
	entry, err := recoverEntry(node, m.Node.Epoch, now)
	if err != nil {
		return err
	}
	log, err := cfg.newLog(dir)
	if err != nil {
		return err
	}
	if err := consensus.CreateFrom(log, node.GetId(), meta.Index, a.About.GetTerm(), a.Snapshot()); err != nil {
		return err
	}
	offline, err := consensus.OpenOffline(log, cfg.FSM)
	if err != nil {
		return err
	}
	if err := errors.Join(offline.Recover(node.GetId(), entry), offline.Close()); err != nil {
		return err
	}
	if err := dir.SaveAddresses(&datadir.Addresses{Configured: cfg.configured()}); err != nil {
		return err
	}
	return dir.Save(m)
}
