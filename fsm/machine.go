package fsm

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxMachines bounds the machines of a cluster. Each of them has a tunnel to all the others.
const maxMachines = 100

// machineRegister adds a machine, or updates how it is reached. It keeps what the cluster has learned about the
// machine, and the machine's address in the mesh.
func machineRegister(o *op, c *commandpb.MachineRegister) (*commandpb.Result, error) {
	asked := c.GetMachine()
	old := o.Machine(asked.GetName())
	if err := checkRegistration(o, asked, old); err != nil {
		return nil, err
	}
	row := proto.CloneOf(old)
	if old == nil {
		row = &machinepb.Machine{Name: asked.GetName(), SystemId: asked.GetSystemId(), CreatedAt: o.now}
	}
	row.Ssh = asked.GetSsh()
	row.Addr = asked.GetAddr()
	row.PublicAddrs = asked.GetPublicAddrs()
	row.Server = asked.GetServer()
	if c.GetToken() != nil {
		if err := replaceMachineToken(o, row, c.GetToken()); err != nil {
			return nil, err
		}
	}
	if row.GetTokenId() == "" {
		return nil, errs.New(errs.Invalid, "machine %s is new, and needs a token for its machine service", row.GetName())
	}
	if proto.Equal(row, old) {
		return unchanged(row.GetName()), nil
	}
	state.Put(o.WriteTx, row)
	if err := assignMeshAddrs(o); err != nil {
		return nil, err
	}
	return done(row.GetName()), nil
}

// checkRegistration refuses a machine that would take the place of another one. old is nil for a new name.
func checkRegistration(o *op, asked, old *machinepb.Machine) error {
	name := asked.GetName()
	if name == "" || asked.GetSystemId() == "" || asked.GetAddr() == "" {
		return errs.New(errs.Invalid, "a machine needs a name, the ID of its system and an address")
	}
	if old != nil && old.GetSystemId() != asked.GetSystemId() {
		return errs.New(errs.Conflict, "the cluster has another machine named %s, at %s: give this one another "+
			"host name, or use \"waypoint machine replace\" if the other one is gone for good", name, old.GetAddr())
	}
	machines := o.Machines()
	if old == nil && len(machines) >= maxMachines {
		return errs.New(errs.Exhausted, "the cluster has %d machines, and may have no more: remove one", maxMachines)
	}
	for _, other := range machines {
		switch {
		case other.GetName() == name:
		case other.GetAddr() == asked.GetAddr():
			return errs.New(errs.Conflict, "the address %s is that of machine %s: "+
				"use \"waypoint machine replace\" if that machine is gone for good", asked.GetAddr(), other.GetName())
		case other.GetServer() != "" && other.GetServer() == asked.GetServer():
			return errs.New(errs.Conflict, "the server %s runs on machine %s: "+
				"use \"waypoint machine replace\" if that machine is gone for good", asked.GetServer(), other.GetName())
		}
	}
	return nil
}

// replaceMachineToken makes a token the only valid one of a machine's service, and notes it in the machine's row.
func replaceMachineToken(o *op, row *machinepb.Machine, asked *authpb.Token) error {
	revokeMachineToken(o, row)
	row.TokenId = asked.GetId()
	token := &authpb.Token{
		Id:          asked.GetId(),
		Kind:        authpb.TokenKind_TOKEN_KIND_MACHINE,
		Subject:     row.GetName(),
		Description: "machine service",
		SecretHash:  asked.GetSecretHash(),
	}
	return insertToken(o, token, o.command.GetTokenId())
}

func revokeMachineToken(o *op, machine *machinepb.Machine) {
	if token := o.Token(machine.GetTokenId()); token != nil {
		revoke(o, token)
	}
}

// machineRemove forgets a machine with its drain and its runners. The machine need not be registered, because
// the runner tokens of a machine that was set up by hand would keep a successor of the same name out too.
func machineRemove(o *op, c *commandpb.MachineRemove) (*commandpb.Result, error) {
	name := c.GetName()
	if name == "" {
		return nil, errs.New(errs.Invalid, "the command names no machine")
	}
	found := forgetRunnersOn(o, name)
	if machine := o.Machine(name); machine != nil {
		revokeMachineToken(o, machine)
		state.Delete(o.WriteTx, machine)
		forgetHolder(o, name)
		found = true
	}
	if !found {
		return unchanged(name), nil
	}
	return done(name), nil
}

// forgetRunnersOn revokes the runner tokens of a host, and deletes their runners. It reports whether there were any.
func forgetRunnersOn(o *op, host string) (found bool) {
	isForHost := func(token *authpb.Token) bool {
		return token.GetKind() == authpb.TokenKind_TOKEN_KIND_RUNNER && token.GetHost() == host
	}
	for _, token := range o.Tokens() {
		if isForHost(token) && token.GetRevokedAt() == nil {
			revoke(o, token)
			found = true
		}
	}
	for _, runner := range o.Runners() {
		if isForHost(o.Token(runner.GetTokenId())) {
			state.Delete(o.WriteTx, runner)
			found = true
		}
	}
	return found
}

// machineReport records the facts of the caller's own machine.
func machineReport(o *op, c *commandpb.MachineReport) (*commandpb.Result, error) {
	old := o.MachineOfToken(o.caller.token.GetId())
	if old == nil {
		return nil, errs.New(errs.PermissionDenied, "only the machine service of a machine reports its facts")
	}
	if c.GetFacts().GetBootId() == "" {
		return nil, errs.New(errs.Invalid, "the report has no boot ID")
	}
	row := proto.CloneOf(old)
	row.Facts = proto.CloneOf(c.GetFacts())
	row.ReportedAt = o.now
	if len(row.GetFacts().GetPublicKey()) == 0 {
		row.Facts.PublicKey = old.GetFacts().GetPublicKey()
	}
	keepStoreKey(row.GetFacts(), old.GetFacts())
	if err := cmp.Or(checkPublicKey(o, row), checkStoreKey(o, row)); err != nil {
		return nil, err
	}
	noteBoot(o, row)
	noteMemory(o, row, c.GetInstanceMemory())
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

// checkPublicKey refuses the key of another machine. WireGuard tells peers apart by their keys, so a second
// machine with the same key would cut the first one off.
func checkPublicKey(o *op, machine *machinepb.Machine) error {
	key := machine.GetFacts().GetPublicKey()
	if len(key) == 0 {
		return nil
	}
	for _, other := range o.Machines() {
		if other.GetName() != machine.GetName() && bytes.Equal(other.GetFacts().GetPublicKey(), key) {
			return errs.New(errs.Conflict, "machine %s has the WireGuard key that %s reports: if %s is a copy of it, "+
				"delete the copied key, and restart the machine service", other.GetName(), machine.GetName(),
				machine.GetName())
		}
	}
	return nil
}

// keepStoreKey completes facts that a machine service has reported before it has read the key of its store.
func keepStoreKey(facts, old *machinepb.Facts) {
	switch {
	case facts.GetStore() == nil:
		facts.Store = old.GetStore()
	case len(facts.GetStore().GetKey()) == 0:
		facts.Store.Key = old.GetStore().GetKey()
	}
}

// checkStoreKey refuses the key of another machine's store, because machines know the senders of rounds by these keys.
func checkStoreKey(o *op, machine *machinepb.Machine) error {
	key := machine.GetFacts().GetStore().GetKey()
	for _, other := range o.Machines() {
		isSame := len(key) > 0 && bytes.Equal(other.GetFacts().GetStore().GetKey(), key)
		if isSame && other.GetName() != machine.GetName() {
			return errs.New(errs.Conflict, "machine %s has the key for volumes that %s reports: "+
				"if %[2]s is a copy of it, delete the copied key, and restart the machine service",
				other.GetName(), machine.GetName())
		}
	}
	return nil
}

// registeredMachine returns a machine, or the error that there is none of that name.
func registeredMachine(o *op, name string) (*machinepb.Machine, error) {
	machine := o.Machine(name)
	if machine == nil {
		return nil, errs.New(errs.NotFound, "there is no machine %q: \"waypoint machine list\" shows the names, "+
			"and \"waypoint machine init\" adopts machines that were set up by hand", name)
	}
	return machine, nil
}
