package fsm

import (
	"testing"

	"waypoint/api/commandpb"
	"waypoint/api/lockpb"
	"waypoint/fsm/state"
)

func TestADroppedLockLeavesNothing(t *testing.T) {
	r := newRig(t)
	r.replaceNoop(1, func(o *op, _ *commandpb.Noop) (*commandpb.Result, error) {
		fill := func(namespace string) error {
			state.Put(o.WriteTx, &lockpb.Lease{Namespace: namespace, Id: 7, Ttl: 20})
			return putLockKey(o, namespace, &lockpb.PutRequest{Key: []byte("/leader"), Lease: 7})
		}
		if err := fill("db2"); err != nil {
			return nil, err
		}
		before := o.Size()
		err := fill("db")
		if dropLock(o, "db"); o.Size() != before {
			t.Errorf("the state has %d bytes, and had %d", o.Size(), before)
		}
		return done(), err
	})
	if err := r.one(noopCommand()).GetError(); err != nil {
		t.Error(err)
	}
}
