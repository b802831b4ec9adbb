package fsm

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// These are the limits of a namespace of the lock. They apply instead of the limit of the whole state, because
// a primary must not lose its lock when the cluster is full.
const (
	maxLockKeys   = 256
	maxLockBytes  = 512 << 10 // the total size of all keys and values
	maxLockLeases = 64

	// The newest changes are kept, so that watches can begin at them. The last change is kept whatever its size.
	keptLockChanges     = 64
	keptLockChangeBytes = 256 << 10
)

// lockNamespace returns the namespace of the caller's database. The caller may use no other namespace.
func (o *op) lockNamespace() (string, error) {
	if o.caller.kind() != authpb.TokenKind_TOKEN_KIND_DATABASE {
		return "", errs.New(errs.PermissionDenied, "only the members of a database use its lock")
	}
	return o.caller.token.GetSubject(), nil
}

// lockTxn runs a transaction as etcd does. An error of kind NotFound always means that a lease is missing.
func lockTxn(o *op, c *commandpb.LockTxn) (*commandpb.Result, error) {
	namespace, err := o.lockNamespace()
	if err != nil {
		return nil, err
	}
	response, err := runLockTxn(o, namespace, c.GetTxn())
	if err != nil {
		return nil, err
	}
	response.Header = lockHeader(o, namespace)
	return &commandpb.Result{Lock: response}, nil
}

func lockHeader(o *op, namespace string) *lockpb.Header {
	return &lockpb.Header{Revision: o.LockRevision(namespace)}
}

func runLockTxn(o *op, namespace string, txn *lockpb.TxnRequest) (*lockpb.TxnResponse, error) {
	fails := func(c *lockpb.Compare) bool { return !lockKeyMatches(o.LockKey(namespace, string(c.GetKey())), c) }
	response := &lockpb.TxnResponse{Header: &lockpb.Header{}, Succeeded: true}
	branch := txn.GetSuccess()
	if slices.ContainsFunc(txn.GetCompare(), fails) {
		response.Succeeded = false
		branch = txn.GetFailure()
	}
	if len(branch) == 0 {
		return response, nil
	}
	if len(branch) > 1 { // Several operations would have to share a revision.
		return nil, errs.New(errs.Invalid, "a branch of a transaction has at most one operation")
	}
	answer := &lockpb.ResponseOp{}
	switch request := branch[0].GetRequest().(type) {
	case *lockpb.RequestOp_RequestPut:
		if err := putLockKey(o, namespace, request.RequestPut); err != nil {
			return nil, err
		}
		answer.Response = &lockpb.ResponseOp_ResponsePut{
			ResponsePut: &lockpb.PutResponse{Header: lockHeader(o, namespace)},
		}
	case *lockpb.RequestOp_RequestDeleteRange:
		keys := o.LockRange(namespace, request.RequestDeleteRange)
		deleteLockKeys(o, namespace, keys)
		answer.Response = &lockpb.ResponseOp_ResponseDeleteRange{
			ResponseDeleteRange: &lockpb.DeleteRangeResponse{
				Header:  lockHeader(o, namespace),
				Deleted: int64(len(keys)),
			},
		}
	case *lockpb.RequestOp_RequestTxn:
		nested, err := runLockTxn(o, namespace, request.RequestTxn)
		if err != nil {
			return nil, err
		}
		answer.Response = &lockpb.ResponseOp_ResponseTxn{ResponseTxn: nested}
	default:
		return nil, errs.New(errs.Invalid, "an operation of the transaction is empty")
	}
	response.Responses = []*lockpb.ResponseOp{answer}
	return response, nil
}

// lockKeyMatches reports whether a comparison holds for a key. The version and the revisions of a missing key
// are 0, and no comparison with its value holds.
func lockKeyMatches(key *lockpb.Key, c *lockpb.Compare) bool {
	var order int
	switch c.GetTarget() {
	case lockpb.Compare_VERSION:
		order = cmp.Compare(key.GetVersion(), c.GetVersion())
	case lockpb.Compare_CREATE:
		order = cmp.Compare(key.GetCreateRevision(), c.GetCreateRevision())
	case lockpb.Compare_MOD:
		order = cmp.Compare(key.GetModRevision(), c.GetModRevision())
	case lockpb.Compare_VALUE:
		if key == nil {
			return false
		}
		order = bytes.Compare(key.GetValue(), c.GetValue())
	default:
		return false
	}
	switch c.GetResult() {
	case lockpb.Compare_EQUAL:
		return order == 0
	case lockpb.Compare_NOT_EQUAL:
		return order != 0
	case lockpb.Compare_GREATER:
		return order > 0
	case lockpb.Compare_LESS:
		return order < 0
	}
	return false
}

func putLockKey(o *op, namespace string, put *lockpb.PutRequest) error {
	if put.GetLease() != 0 && o.LockLease(namespace, put.GetLease()) == nil {
		return errs.New(errs.NotFound, "there is no lease %d", put.GetLease())
	}
	keys := 1
	size := len(put.GetKey()) + len(put.GetValue())
	for _, other := range o.LockKeys(namespace, "") {
		if !bytes.Equal(other.GetKey(), put.GetKey()) {
			keys++
			size += len(other.GetKey()) + len(other.GetValue())
		}
	}
	if keys > maxLockKeys || size > maxLockBytes {
		return errs.New(errs.Exhausted, "the lock of a database has at most %d keys with %d KiB: delete some",
			maxLockKeys, maxLockBytes>>10)
	}
	old := o.LockKey(namespace, string(put.GetKey()))
	revision := o.LockRevision(namespace) + 1
	key := &lockpb.Key{
		Key:            put.GetKey(),
		Value:          put.GetValue(),
		Lease:          put.GetLease(),
		CreateRevision: cmp.Or(old.GetCreateRevision(), revision),
		ModRevision:    revision,
		Version:        old.GetVersion() + 1,
	}
	row := proto.CloneOf(key)
	row.Namespace = namespace
	state.Put(o.WriteTx, row)
	recordLockChange(o, &lockpb.Change{Namespace: namespace, Revision: revision, Events: []*lockpb.Event{{Kv: key}}})
	return nil
}

// deleteLockKeys deletes keys in one revision.
func deleteLockKeys(o *op, namespace string, keys []*lockpb.Key) {
	if len(keys) == 0 {
		return
	}
	change := &lockpb.Change{Namespace: namespace, Revision: o.LockRevision(namespace) + 1}
	for _, key := range keys {
		state.Delete(o.WriteTx, key)
		tombstone := &lockpb.Key{Key: key.GetKey(), ModRevision: change.Revision}
		change.Events = append(change.Events, &lockpb.Event{Type: lockpb.Event_DELETE, Kv: tombstone})
	}
	recordLockChange(o, change)
}

// recordLockChange begins the next revision, and forgets old changes.
func recordLockChange(o *op, change *lockpb.Change) {
	kept := 1
	size := proto.Size(change)
	for _, old := range slices.Backward(o.LockChanges(change.GetNamespace())) {
		kept++
		size += proto.Size(old)
		if kept > keptLockChanges || size > keptLockChangeBytes {
			state.Delete(o.WriteTx, old)
		}
	}
	state.Put(o.WriteTx, change)
}

func lockGrant(o *op, c *commandpb.LockGrant) (*commandpb.Result, error) {
	namespace, err := o.lockNamespace()
	switch {
	case err != nil:
		return nil, err
	case c.GetId() <= 0 || c.GetTtl() <= 0:
		return nil, errs.New(errs.Invalid, "a lease needs an ID and a TTL")
	case o.LockLease(namespace, c.GetId()) != nil:
		return nil, errs.New(errs.AlreadyExists, "there is a lease %d already", c.GetId())
	case len(o.LockLeases(namespace)) >= maxLockLeases:
		return nil, errs.New(errs.Exhausted,
			"the lock of a database has at most %d leases: wait until some have expired", maxLockLeases)
	}
	state.Put(o.WriteTx, &lockpb.Lease{Namespace: namespace, Id: c.GetId(), Ttl: c.GetTtl()})
	return &commandpb.Result{Lock: &lockpb.TxnResponse{Header: lockHeader(o, namespace)}}, nil
}

func lockRevoke(o *op, c *commandpb.LockRevoke) (*commandpb.Result, error) {
	namespace, err := o.lockNamespace()
	if err != nil {
		return nil, err
	}
	if !revokeLease(o, namespace, c.GetId()) {
		return nil, errs.New(errs.NotFound, "there is no lease %d", c.GetId())
	}
	return &commandpb.Result{Lock: &lockpb.TxnResponse{Header: lockHeader(o, namespace)}}, nil
}

func lockExpire(o *op, c *commandpb.LockExpire) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	changed := false
	for _, lease := range c.GetLeases() {
		if revokeLease(o, lease.GetNamespace(), lease.GetId()) {
			changed = true
		}
	}
	return &commandpb.Result{Unchanged: !changed}, nil
}

// revokeLease deletes a lease together with its keys. It reports false if there is no such lease.
func revokeLease(o *op, namespace string, lease int64) bool {
	row := o.LockLease(namespace, lease)
	if row == nil {
		return false
	}
	state.Delete(o.WriteTx, row)
	leased := slices.DeleteFunc(o.LockKeys(namespace, ""), func(k *lockpb.Key) bool { return k.GetLease() != lease })
	deleteLockKeys(o, namespace, leased)
	return true
}

// dropLock deletes everything in a namespace. The caller must revoke the namespace's tokens, because
// its revisions begin again.
func dropLock(o *op, namespace string) {
	drop(o, o.LockKeys(namespace, ""))
	drop(o, o.LockLeases(namespace))
	drop(o, o.LockChanges(namespace))
}
