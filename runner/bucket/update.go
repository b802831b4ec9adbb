package bucket

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// Update is what a deployment asks of the store of a backup block that has a bucket.
type Update struct {
	Wanted    *backuppb.Store // with the key from the block or the environment, if there is one
	KeySource projectfile.KeySource
	// Stored is the store that the cluster has, or nil. It lacks its key if the cluster does not tell that.
	Stored        *backuppb.Store
	Folder        string // in the bucket, above the backups
	CreatesBucket bool   // the program that makes the backups creates a missing bucket
	SkipCheck     bool
}

// Decision is the result of an Update.
type Decision struct {
	Store *backuppb.Store // the wanted one, with the key to keep; without a key if that is the stored one, and not known
	Note  string          // for users: that the key changes, or why it does not; may be empty
}

// Decide chooses the key, and tries the store if that or any setting is new. A deployment that changes neither does not depend
// on the store.
//
// A key in the environment may be there for another purpose. So it replaces the stored one only if it lasts and can write
// to the bucket, and otherwise it is no error.
func (u Update) Decide(ctx context.Context) (Decision, error) {
	if u.Stored.GetBucket() == "" || u.Stored.GetEndpoint() != u.Wanted.GetEndpoint() {
		return u.first(ctx)
	}
	if !u.Wanted.HasKey() || sameKey(u.Wanted, u.Stored) {
		return u.keepKey(ctx, "")
	}
	if u.KeySource == projectfile.KeyIsTemporary {
		return u.keepKey(ctx, "the stored key stays, because the one in the environment is temporary")
	}
	err := u.try(ctx, u.Wanted)
	switch {
	case err == nil && u.Stored.HasKey():
		return Decision{u.Wanted, fmt.Sprintf("the key changes: %s from %s replaces %s", describeKey(u.Wanted), u.origin(), describeKey(u.Stored))}, nil
	case err == nil:
		return Decision{u.Wanted, fmt.Sprintf("%s from %s replaces the stored one", describeKey(u.Wanted), u.origin())}, nil
	case u.KeySource == projectfile.KeyInBlock:
		return Decision{}, u.refuse(err)
	}
	decision, storedErr := u.keepKey(ctx, "the stored key stays, because the one in the environment has failed: "+err.Error())
	if storedErr != nil { // the settings have changed, so the user has probably brought the key for them
		return Decision{}, u.refuse(err)
	}
	return decision, nil
}

// first decides for a store of which the cluster has no key.
func (u Update) first(ctx context.Context) (Decision, error) {
	if !u.Wanted.HasKey() {
		return Decision{}, errs.New(errs.Invalid, "%w", backuppb.MissingKey(u.Wanted))
	}
	if u.KeySource == projectfile.KeyIsTemporary {
		return Decision{}, errs.New(errs.Invalid, "the key in the environment is temporary, so backups to %s would not work with it: "+
			"set a lasting key and unset AWS_SESSION_TOKEN, or set access_key_id and secret_access_key in the backup block", u.Wanted.Location())
	}
	if err := u.try(ctx, u.Wanted); err != nil {
		return Decision{}, u.refuse(err)
	}
	return Decision{Store: u.Wanted}, nil
}

// keepKey decides for the stored key.
func (u Update) keepKey(ctx context.Context, note string) (Decision, error) {
	store := proto.CloneOf(u.Wanted)
	store.AccessKeyId, store.SecretAccessKey = u.Stored.GetAccessKeyId(), u.Stored.GetSecretAccessKey()
	if !store.HasKey() && store.GetBucket() != u.Stored.GetBucket() { // the cluster keeps a key only for its bucket
		return Decision{}, errs.New(errs.Invalid, "%w", backuppb.MissingKey(store))
	}
	if store.HasKey() && !proto.Equal(store.Public(), u.Stored.Public()) {
		if err := u.try(ctx, store); err != nil {
			return Decision{}, u.refuse(err)
		}
	}
	return Decision{store, note}, nil
}

func (u Update) try(ctx context.Context, store *backuppb.Store) error {
	if u.SkipCheck {
		return nil
	}
	err := tryWrite(ctx, store, u.Folder)
	var refused *refusal
	if u.CreatesBucket && errors.As(err, &refused) && refused.noBucket() {
		return nil
	}
	return err
}

func (u Update) refuse(err error) error {
	return fmt.Errorf("no backup would reach %s: %w; correct that, or add -skip-store-check to go on anyway", u.Wanted.Location(), err)
}

func (u Update) origin() string {
	if u.KeySource == projectfile.KeyInBlock {
		return "the backup block"
	}
	return "AWS_ACCESS_KEY_ID"
}

func sameKey(a, b *backuppb.Store) bool {
	return a.GetAccessKeyId() == b.GetAccessKeyId() && a.GetSecretAccessKey() == b.GetSecretAccessKey()
}
