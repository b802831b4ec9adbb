package bucket

import (
	"context"
	"fmt"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/audit"
	"waypoint/internal/bucket/gateway"
)

// Access opens the cluster's bucket for the parts of a server. It is safe for concurrent use.
type Access struct {
	Keyring Keyring
	// Gateway returns the host:port of a gateway, or "" if there is none, and the PEM certificates that verify it.
	Gateway func(*state.Tx) (addr, ca string)

	Checker    audit.Checker
	Downloaded atomic.Uint64 // counts the bytes that this server has read from the bucket

	last atomic.Pointer[gateway.Bucket] // keeps the connections to the store while the settings stay the same
}

// Open returns the bucket with its secrets, or errs.NotFound if the cluster has none.
func (a *Access) Open(tx *state.Tx) (*gateway.Bucket, error) {
	settings := tx.Bucket()
	if last := a.last.Load(); last != nil && last.Settings == settings {
		return last, nil
	}
	secrets, err := openSecrets(a.Keyring, settings)
	if err != nil {
		return nil, err
	}
	writeFolder := ""
	if settings.Writable() {
		writeFolder = settings.GetFolder()
	}
	client, err := bucket.New(settings.GetStore(), secrets, writeFolder)
	if err != nil {
		return nil, err
	}
	client.Remote().ReadAsOf(bucket.Times(settings.GetReadAt()))
	client.Remote().CountDownloads(&a.Downloaded)
	opened := &gateway.Bucket{Settings: settings, Secrets: secrets, Client: client}
	a.last.Store(opened)
	return opened, nil
}

// Client returns a client that writes only in the cluster's own folder, and nowhere in a trial.
func (a *Access) Client(tx *state.Tx) (*bucket.Client, error) {
	opened, err := a.Open(tx)
	if err != nil {
		return nil, err
	}
	return opened.Client, nil
}

// Check returns which objects of checkpoints the bucket lacks.
func (a *Access) Check(ctx context.Context, tx *state.Tx, list []*checkpointpb.Checkpoint) (audit.Findings, error) {
	client, err := a.Client(tx)
	if err != nil {
		return nil, err
	}
	return a.Checker.Check(ctx, client, tx.Bucket(), list)
}

// Grant returns a store with all that restic or pgBackRest need for a repository in the cluster's bucket. It returns
// other stores as they are. The caller must have checked that the recipient may use the repository. Repositories in
// earlier folders, and all repositories in a trial, can only be read.
func (a *Access) Grant(tx *state.Tx, store *backuppb.Store, readOnly bool) (*backuppb.Store, error) {
	if !store.GetGateway() {
		return store, nil
	}
	opened, err := a.Open(tx)
	if err != nil {
		return nil, err
	}
	granted, err := opened.Grant(store, readOnly)
	if err != nil {
		return nil, err
	}
	addr, ca := a.Gateway(tx)
	if addr == "" {
		return nil, errNoGateway()
	}
	granted.Endpoint = "https://" + addr
	granted.Ca = ca
	return granted, nil
}

func errNoGateway() error {
	return errs.New(errs.Conflict,
		"backups to the cluster's bucket need the HTTPS port of the servers, and none has one: start them with -http-addr")
}

func openSecrets(keyring Keyring, settings *bucketpb.Settings) (*bucketpb.Secrets, error) {
	if settings == nil {
		return nil, errs.New(errs.NotFound, `the cluster has no bucket: run "waypoint backup setup s3://BUCKET/PATH"`)
	}
	secrets := &bucketpb.Secrets{}
	plain, err := keyring.Open(settings.GetSealedSecrets(), state.BucketAAD())
	if err == nil {
		err = proto.Unmarshal(plain, secrets)
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the key of the cluster's bucket: %w", err)
	}
	return secrets, nil
}
