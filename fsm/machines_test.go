package fsm_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
)

// registration is that of a machine with a server of the same name, at 192.0.2.N. Its token is "m-"+name.
func registration(name string, n int) *commandpb.MachineRegister {
	return &commandpb.MachineRegister{
		Machine: &machinepb.Machine{Name: name, SystemId: "system-" + name, Addr: fmt.Sprint("192.0.2.", n), Server: name},
		Token:   &authpb.Token{Id: "m-" + name, SecretHash: []byte("hash")},
	}
}

// withMachines registers machines, which report the boot "boot1".
func (m *machine) withMachines(names ...string) *machine {
	m.Helper()
	for i, name := range names {
		m.ok(m.do(registration(name, i+1)), name)
		m.booted(name, "boot1")
	}
	return m
}

func (m *machine) booted(name, boot string) {
	m.Helper()
	m.ok(m.as("m-"+name, &commandpb.MachineReport{Facts: &machinepb.Facts{BootId: boot}}), name)
}

// attachRunner attaches the runner of that ID on a host.
func (m *machine) attachRunner(id, host, token string) *commandpb.Result {
	m.Helper()
	return m.as(node1, &commandpb.RunnerAttach{Runner: &runnerpb.Runner{
		Id: id, Host: host, TokenId: token, NodeId: "n1", NodeBoot: "boot1", Generation: 1,
	}})
}

// withRunnerOn attaches the runner "r-"+host, with a new token of the same ID.
func (m *machine) withRunnerOn(host string) {
	m.Helper()
	id := "r-" + host
	m.ok(m.do(&commandpb.TokenCreate{Token: &authpb.Token{Id: id, Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, Host: host}}))
	m.ok(m.attachRunner(id, host, id))
}

func (m *machine) setMachines(change *machinepb.SetSettingsRequest) *commandpb.Result {
	m.Helper()
	return m.do(&commandpb.MachineSettingsSet{Change: change})
}

func (m *machine) wantMeshAddrs(want string) {
	m.Helper()
	got := ""
	for _, row := range m.store.Read().Machines() {
		got += fmt.Sprintf("%s=%s ", row.GetName(), row.GetMeshAddr())
	}
	if got != want+" " {
		m.Errorf("the addresses in the mesh are %s, want %s", got, want)
	}
}

func TestRegisteringAgainKeepsWhatTheClusterKnows(t *testing.T) {
	m := newShop(t).withMachines("a")
	m.ok(m.drain("a", manual))
	again := registration("a", 1)
	again.Token = nil
	m.unchanged(m.do(again))

	again.Machine.Ssh = "root@a"
	again.Machine.MeshAddr = "10.0.0.1"
	again.Machine.TokenId = userToken
	row := m.do(again).GetRows().GetMachine()
	kept := row.GetFacts() != nil && row.GetDrain() != nil && row.GetTokenId() == "m-a" && row.GetMeshAddr() == ""
	if row.GetSsh() != "root@a" || !kept {
		t.Errorf("the machine is %v", row)
	}

	again.Token = &authpb.Token{Id: "next", Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "b"}
	m.ok(m.do(again))
	m.refused(errs.Unauthenticated, m.as("m-a", &commandpb.MachineReport{Facts: row.GetFacts()}))
	m.ok(m.as("next", &commandpb.MachineReport{Facts: row.GetFacts()}), "a")
	if token := m.store.Read().Token("next"); token.GetKind() != authpb.TokenKind_TOKEN_KIND_MACHINE {
		t.Errorf("the new token is %v", token)
	}
}

func TestNoMachineTakesThePlaceOfAnother(t *testing.T) {
	m := newShop(t).withMachines("a")
	successor := registration("a", 2)
	successor.Machine.SystemId = "another"
	m.refused(errs.Conflict, m.do(successor))
	m.refused(errs.Conflict, m.do(registration("b", 1)))
	sameServer := registration("b", 2)
	sameServer.Machine.Server = "a"
	m.refused(errs.Conflict, m.do(sameServer))
	m.refused(errs.Invalid, m.do(&commandpb.MachineRegister{Machine: registration("b", 2).GetMachine()}))

	m.ok(m.do(&commandpb.MachineRemove{Name: "a"}))
	successor.Token.Id = "next"
	if row := m.do(successor).GetRows().GetMachine(); row.GetSystemId() != "another" || row.GetFacts() != nil {
		t.Errorf("the successor is %v", row)
	}
}

func TestMachinesAreLimited(t *testing.T) {
	m := newShop(t)
	for i := range 100 {
		m.ok(m.do(registration(fmt.Sprint("m", i), i+1)))
	}
	m.refused(errs.Exhausted, m.do(registration("more", 101)))
	m.ok(m.do(&commandpb.MachineRegister{Machine: registration("m0", 102).GetMachine()}))
}

func TestMachinesNeedAllServersUpgraded(t *testing.T) {
	m := newOldShop(t)
	m.ok(m.lead(&commandpb.NodeVersionRaise{Version: 4}))
	m.refused(errs.Unimplemented, m.do(registration("a", 1)))
	m.refused(errs.Unimplemented, m.setMachines(&machinepb.SetSettingsRequest{Servers: 3}))
}

func TestMeshAddressesNeverChange(t *testing.T) {
	m := newShop(t).withMachines("b", "c")
	m.ok(m.setMachines(&machinepb.SetSettingsRequest{Network: machinepb.Network_NETWORK_NONE}))
	m.wantMeshAddrs("b= c=")
	mesh := &machinepb.SetSettingsRequest{Network: machinepb.Network_NETWORK_MESH, MeshPrefix: "192.0.2.0/24"}
	m.refused(errs.Conflict, m.setMachines(mesh))
	mesh.MeshPrefix = "10.9.0.0/29"
	m.ok(m.setMachines(mesh))
	m.unchanged(m.setMachines(mesh))
	m.wantMeshAddrs("b=10.9.0.1 c=10.9.0.2")

	m.ok(m.do(&commandpb.MachineRemove{Name: "b"}))
	m.ok(m.do(&commandpb.MachineRegister{Machine: registration("c", 9).GetMachine()}))
	for i, name := range []string{"a", "d", "e", "f", "g"} {
		m.ok(m.do(registration(name, 10+i)))
	}
	m.wantMeshAddrs("a=10.9.0.3 c=10.9.0.2 d=10.9.0.4 e=10.9.0.5 f=10.9.0.6 g=10.9.0.1")
	m.refused(errs.Exhausted, m.do(registration("h", 20)))
	if tx := m.store.Read(); tx.Machine("h") != nil || tx.Token("m-h") != nil {
		t.Error("the refused machine has left something behind")
	}
}

func TestTheMeshDoesNotChangeUnderItsMachines(t *testing.T) {
	m := newShop(t)
	m.ok(m.setMachines(&machinepb.SetSettingsRequest{Network: machinepb.Network_NETWORK_MESH, Remote: new(true)}))
	m.ok(m.setMachines(&machinepb.SetSettingsRequest{MeshPort: 1000}))
	m.withMachines("a")
	for _, change := range []*machinepb.SetSettingsRequest{
		{Network: machinepb.Network_NETWORK_NONE}, {MeshPrefix: "10.9.0.0/24"}, {MeshPort: 1001},
	} {
		m.refused(errs.Conflict, m.setMachines(change))
	}
	got := m.setMachines(&machinepb.SetSettingsRequest{Servers: 5}).GetRows().GetMachineSettings()
	want := &machinepb.Settings{
		Remote: true, Network: machinepb.Network_NETWORK_MESH, MeshPrefix: "10.197.0.0/24", MeshPort: 1000, Servers: 5,
	}
	if !proto.Equal(got, want) {
		t.Errorf("the settings are %v, want %v", got, want)
	}
	m.ok(m.setMachines(&machinepb.SetSettingsRequest{Remote: new(false)}))
}

func TestRemovalLetsASuccessorsRunnerIn(t *testing.T) {
	for _, host := range []string{"a", "by-hand"} {
		m := newShop(t).withMachines("a", "b")
		m.withRunnerOn(host)
		m.withRunnerOn("b")
		m.ok(m.attachRunner("laptop", host, userToken))
		m.refused(errs.PermissionDenied, m.attachRunner("successor", host, runnerToken))

		m.ok(m.do(&commandpb.MachineRemove{Name: host}), host)
		m.unchanged(m.do(&commandpb.MachineRemove{Name: host}))
		tx := m.store.Read()
		if tx.Machine(host) != nil || tx.Runner("r-"+host) != nil || tx.Runner("laptop") == nil || tx.Runner("r-b") == nil {
			t.Errorf("without %s there are %v and %v", host, tx.Machines(), tx.Runners())
		}
		for _, token := range tx.Tokens() {
			want := token.GetId() == "r-"+host || token.GetId() == "m-"+host
			if tx.Revoked(token) != want {
				t.Errorf("without %s, a token is %v", host, token)
			}
		}
		m.ok(m.attachRunner("successor", host, runnerToken))
	}
}

func TestAMachineReportsOnlyItsOwnKey(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	report := &commandpb.MachineReport{Facts: &machinepb.Facts{BootId: "boot1", PublicKey: []byte("key of a")}}
	m.ok(m.as("m-a", report), "a")
	m.ok(m.as("m-a", report), "a")
	m.booted("a", "boot2") // A report without a key does not give the key up.
	m.refused(errs.Conflict, m.as("m-b", report))
	for _, token := range []string{userToken, runnerToken, node1} {
		m.refused(errs.PermissionDenied, m.as(token, report))
	}
}

// This covers kinds of commands that are added later too.
func TestAMachineTokenAppliesNoOtherCommand(t *testing.T) {
	m := newShop(withoutTwin{t}).withMachines("a")
	fields := (&commandpb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range fields.Len() {
		command := m.by("m-a", &commandpb.Noop{})
		r := command.ProtoReflect()
		r.Set(fields.Get(i), r.NewField(fields.Get(i)))
		switch name := fields.Get(i).Name(); name {
		case "bootstrap", "join_token_use", "recover": // Their callers have no token.
		case "config_set": // Without a change, it is about nothing.
		default:
			if result := m.apply(command)[0]; result.GetError() == nil {
				t.Errorf("an empty %s: %v", name, result)
			}
		}
	}
}

func TestARestoreLeavesMachinesAlone(t *testing.T) {
	m := newShop(t).withMachines("a", "b")
	m.ok(m.drain("a", reboot))
	then := m.saved()
	m.ok(m.do(&commandpb.MachineRemove{Name: "a"}))
	m.ok(m.setMachines(&machinepb.SetSettingsRequest{Remote: new(true)}))
	if plan := m.planRestore(then); len(then.Machines()) != 2 || len(plan.Commands) > 0 {
		t.Errorf("the snapshot has %v, and the plan %v", then.Machines(), plan.Changes)
	}
}

// machines draws a command about the machines m0 to m2.
func (d drawer) machines() proto.Message {
	name := d.id("m")
	switch pick(d, "machine", "register", "register", "drain", "drain", "progress", "report", "resume", "remove", "set",
		"label", "allow", "patch", "advance", "cancel") {
	case "patch":
		return &commandpb.PatchStart{Id: d.id("round"), Names: []string{name}}
	case "advance":
		old := d.m.store.Read().PatchRound()
		return &commandpb.PatchAdvance{Round: &machinepb.PatchRound{
			Id: old.GetId(), Revision: old.GetRevision(), Machine: name, DrainId: d.id("drain"),
			Stage: pick[machinepb.PatchRound_Stage](d, "stage", 1, 2, 3, 4, 7),
		}}
	case "cancel":
		return &commandpb.PatchCancel{}
	case "register":
		command := registration(name, pick(d, "addr", 1, 2, 3, 4))
		command.Machine.Server = pick(d, "server", "", "one")
		command.Token = pick(d, "new token", command.GetToken(), nil, &authpb.Token{Id: d.id("token")})
		return command
	case "drain":
		reason := pick(d, "reason", manual, reboot, shutdown, upgrade)
		return &commandpb.MachineDrain{Name: name, Id: d.id("drain"), Reason: reason, Force: pick(d, "force", false, true)}
	case "progress":
		drain := d.m.store.Read().Machine(name).GetDrain()
		return &commandpb.MachineProgress{
			Name: name, DrainId: drain.GetId(), Phase: drain.GetPhase(), Done: pick(d, "done", true, false), Error: d.failure(),
		}
	case "report":
		facts := &machinepb.Facts{BootId: d.id("boot"), PublicKey: []byte(d.id("key")), Packages: &machinepb.Packages{}}
		return &commandpb.MachineReport{Facts: facts}
	case "resume":
		return &commandpb.MachineResume{Name: name}
	case "label":
		request := &machinepb.LabelRequest{Name: name, Set: map[string]string{d.id("key"): "a", d.id("key"): "b"}}
		request.Delete = []string{d.id("key")}
		return &commandpb.MachineLabel{Request: request}
	case "allow":
		names := []string{pick(d, "allowance", "devices", "privileged")}
		return &commandpb.ProjectAllow{Request: &projectpb.AllowRequest{Project: d.id("p"), Allow: names}}
	case "remove":
		return &commandpb.MachineRemove{Name: name}
	}
	return &commandpb.MachineSettingsSet{Change: &machinepb.SetSettingsRequest{
		Network: pick[machinepb.Network](d, "network", 0, 1, 2), MeshPrefix: pick(d, "prefix", "", "10.9.0.0/30", "nonsense"),
	}}
}
