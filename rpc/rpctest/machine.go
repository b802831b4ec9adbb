package rpctest

import (
	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/internal/ids"
	"waypoint/internal/token"
)

// Machine registers a worker with an IP address, and returns the text of its machine service's token.
func (f *Fixture) Machine(name, addr string) string {
	f.t.Helper()
	secret := token.New()
	row := &authpb.Token{Id: ids.New(), SecretHash: secret.Hash()}
	f.Do(&commandpb.Command_MachineRegister{MachineRegister: &commandpb.MachineRegister{
		Machine: &machinepb.Machine{Name: name, SystemId: "system-" + name, Ssh: "root@" + name, Addr: addr},
		Token:   row,
	}})
	return secret.Text(row.GetId())
}

// Report records facts as the machine service of a registered machine.
func (f *Fixture) Report(machine string, facts *machinepb.Facts) {
	f.t.Helper()
	f.mustApply(&commandpb.Command{
		RequestId: ids.New(),
		TokenId:   f.Store.Read().Machine(machine).GetTokenId(),
		Kind:      &commandpb.Command_MachineReport{MachineReport: &commandpb.MachineReport{Facts: facts}},
	})
}
