// Package bucket decides which key the cluster keeps for the store of a backup block. It must not know what is backed
// up, nor how the cluster stores keys.
package bucket

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/runner/projectfile"
)

// Update is what a deployment asks of the store of a backup block that has a bucket.
type Update struct {
	Wanted    *backuppb.Store // the block's store, with the key from the block or the environment if there is one
	KeySource projectfile.KeySource
	// Stored is the store that the cluster has, or nil. It has no key if the servers are too old to reveal the key.
	Stored        *backuppb.Store
	Folder        string // the folder in the bucket that is above the backups
	CreatesBucket bool   // the program that makes the backups creates a missing bucket
	SkipCheck     bool   // the store is not tried
}

// Decision is the result of an Update.
type Decision struct {
	// Store is the wanted store with the key to keep. It has no key if the stored key stays and is not known.
	Store *backuppb.Store
	// Note tells users that the key changes, or why it does not. It may be empty.
	Note string
}

// Decide chooses the key, and tries the store if the key or any setting is new. A deployment that changes neither does
// not depend on the store.
//
// A key in the environment may be there for another purpose. So such a key replaces the stored key only if it is not
// temporary and can write to the bucket. Otherwise the stored key stays, and that is no error.
func (u Update) Decide(ctx context.Context) (Decision, error) {
	if u.Stored.GetBucket() == "" || u.Stored.GetEndpoint() != u.Wanted.GetEndpoint() {
		return u.decideFirstKey(ctx)
	}
	if !u.Wanted.HasKey() || sameKey(u.Wanted, u.Stored) {
		return u.keepKey(ctx, "")
	}
	if u.KeySource == projectfile.KeyIsTemporary {
		return u.keepKey(ctx, "the stored key stays, because the one in the environment is temporary")
	}
	err := u.tryStore(ctx, u.Wanted)
	if err == nil {
		return Decision{Store: u.Wanted, Note: u.describeChange()}, nil
	}
	if u.KeySource == projectfile.KeyInBlock {
		return Decision{}, u.refuse(err)
	}
	note := "the stored key stays, because the one in the environment has failed: " + err.Error()
	decision, storedErr := u.keepKey(ctx, note)
	if storedErr != nil {
		// The settings have changed, so the user has probably brought the new key for them. Its error says more.
		return Decision{}, u.refuse(err)
	}
	return decision, nil
}

// describeChange tells users that the wanted key replaces the stored key.
func (u Update) describeChange() string {
	if !u.Stored.HasKey() {
		return fmt.Sprintf("%s from %s replaces the stored one", bucket.DescribeKey(u.Wanted), u.keyOrigin())
	}
	return fmt.Sprintf("the key changes: %s from %s replaces %s",
		bucket.DescribeKey(u.Wanted), u.keyOrigin(), bucket.DescribeKey(u.Stored))
}

// decideFirstKey decides for a store of which the cluster has no key.
func (u Update) decideFirstKey(ctx context.Context) (Decision, error) {
	if !u.Wanted.HasKey() {
		return Decision{}, errs.New(errs.Invalid, "%w", backuppb.MissingKey(u.Wanted))
	}
	if u.KeySource == projectfile.KeyIsTemporary {
		return Decision{}, errs.New(errs.Invalid, "the key in the environment is temporary, so backups to %s would "+
			"not work with it: set a lasting key and unset AWS_SESSION_TOKEN, or set access_key_id and "+
			"secret_access_key in the backup block", u.Wanted.Location())
	}
	if err := u.tryStore(ctx, u.Wanted); err != nil {
		return Decision{}, u.refuse(err)
	}
	return Decision{Store: u.Wanted}, nil
}

// keepKey decides for the stored key, and tries it if other settings have changed.
func (u Update) keepKey(ctx context.Context, note string) (Decision, error) {
	store := proto.CloneOf(u.Wanted)
	store.AccessKeyId = u.Stored.GetAccessKeyId()
	store.SecretAccessKey = u.Stored.GetSecretAccessKey()
	if !store.HasKey() && store.GetBucket() != u.Stored.GetBucket() {
		// The cluster would fill in its key only for the same bucket.
		return Decision{}, errs.New(errs.Invalid, "%w", backuppb.MissingKey(store))
	}
	settingsChanged := !proto.Equal(store.Public(), u.Stored.Public())
	if store.HasKey() && settingsChanged {
		if err := u.tryStore(ctx, store); err != nil {
			return Decision{}, u.refuse(err)
		}
	}
	return Decision{Store: store, Note: note}, nil
}

func (u Update) tryStore(ctx context.Context, store *backuppb.Store) error {
	if u.SkipCheck {
		return nil
	}
	err := bucket.TryWrite(ctx, store, u.Folder)
	if u.CreatesBucket && bucket.IsMissing(err) {
		return nil
	}
	return err
}

func (u Update) refuse(err error) error {
	return fmt.Errorf("no backup would reach %s: %w; correct that, or add -skip-store-check to go on anyway",
		u.Wanted.Location(), err)
}

func (u Update) keyOrigin() string {
	if u.KeySource == projectfile.KeyInBlock {
		return "the backup block"
	}
	return "AWS_ACCESS_KEY_ID"
}

func sameKey(a, b *backuppb.Store) bool {
	return a.GetAccessKeyId() == b.GetAccessKeyId() && a.GetSecretAccessKey() == b.GetSecretAccessKey()
}
