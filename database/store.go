package database

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
)

// WithSecrets returns the store of a database, or of its origin, with its key and its password. A store in the
// cluster's bucket has got them from the server already.
func WithSecrets(store *backuppb.Store, secrets *databasepb.Secrets) *backuppb.Store {
	if store.GetGateway() {
		return store
	}
	complete := &backuppb.Store{}
	proto.Merge(complete, store)
	complete.AccessKeyId = secrets.GetStore().GetAccessKeyId()
	complete.SecretAccessKey = secrets.GetStore().GetSecretAccessKey()
	complete.Password = secrets.GetStore().GetPassword()
	return complete
}
