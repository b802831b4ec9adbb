package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// replaceSoon marks a secret for replacement. The mark is in the state, so that it survives a change of leader.
func replaceSoon(o *op, name string) {
	if row := o.SecretRow(name); row != nil {
		row = proto.CloneOf(row)
		row.Replace = true
		state.Put(o.WriteTx, row)
	}
}

// rootKeyReplace asks for a new root key. Only programs on a node's host may ask, because they have the root key.
func rootKeyReplace(o *op, _ *commandpb.RootKeyReplace) (*commandpb.Result, error) {
	if o.caller.nodeID == "" {
		return nil, errs.New(errs.PermissionDenied, "the root key is replaced on the host of a node only")
	}
	replaceRootKey(o)
	return done(), nil
}

func replaceRootKey(o *op) {
	if o.SecretRow(state.RootKeySecret) == nil {
		state.Put(o.WriteTx, &commandpb.Secret{Name: state.RootKeySecret})
	}
	replaceSoon(o, state.RootKeySecret)
}

// secretReplace replaces a marked secret, and does nothing if an earlier leader has done so. Whoever has the old
// root key may know the keys that it sealed, so those keys are replaced after the root key.
func secretReplace(o *op, c *commandpb.SecretReplace) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	if !o.SecretRow(c.GetName()).GetReplace() {
		return unchanged(), nil
	}
	state.Put(o.WriteTx, &commandpb.Secret{Name: c.GetName(), Sealed: c.GetSealed()})
	if c.GetName() == state.RootKeySecret {
		replaceSoon(o, state.GossipKeySecret)
		replaceSoon(o, state.DeriveKeySecret)
	}
	return done(), nil
}

func reseal(o *op, c *commandpb.Reseal) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	values := make(map[string][]byte, len(c.GetValues()))
	for _, v := range c.GetValues() {
		values[string(v.GetBefore())] = v.GetSealed()
	}
	o.Reseal(values)
	return done(), nil
}
