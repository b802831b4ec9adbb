package backuppb

import (
	"fmt"
	"path"

	"google.golang.org/protobuf/proto"
)

// Location says where the store is, for display: "s3://acme/shop" or "the other machines".
func (x *Store) Location() string {
	if x.GetBucket() == "" {
		return "the other machines"
	}
	return "s3://" + path.Join(x.GetBucket(), x.GetPath())
}

// Public returns a copy of the store without its keys and its password.
func (x *Store) Public() *Store {
	if x == nil {
		return nil
	}
	public := proto.CloneOf(x)
	public.AccessKeyId, public.SecretAccessKey, public.Password = "", "", ""
	return public
}

// HasKey reports whether the store has both parts of its key.
func (x *Store) HasKey() bool { return x.GetAccessKeyId() != "" && x.GetSecretAccessKey() != "" }

// MissingKey returns the error for a bucket without a key.
func MissingKey(store *Store) error {
	return fmt.Errorf("there is no key for %s: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY where the job runs, or access_key_id and secret_access_key in the backup block", store.Location())
}

// UnresolvedFailure returns the failure of the last backup, or nil if a backup has succeeded since.
func (x *Status) UnresolvedFailure() *Failure {
	if x.GetBackupFailure().GetAt().AsTime().After(x.GetBackedUpAt().AsTime()) {
		return x.GetBackupFailure()
	}
	return nil
}
