package machine_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/rpc/machine"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// served is a node in memory that serves machines.
type served struct {
	*rpctest.Fixture
	server *rpctest.Server
	admin  machinepb.MachineServiceClient
}

func serveMachines(t *testing.T) *served {
	f := rpctest.New(t)
	s := &served{Fixture: f}
	s.server = f.Serve(machine.New(machine.Config{State: f.State(), Servers: f.Servers, Now: time.Now}))
	s.admin = s.as(f.User)
	return s
}

func (s *served) as(token string) machinepb.MachineServiceClient {
	return machinepb.NewMachineServiceClient(s.server.Dial(token))
}

func registerRequest(secret token.Secret) *machinepb.RegisterRequest {
	return &machinepb.RegisterRequest{
		Machine:    &machinepb.Machine{Name: "a", SystemId: "0123abcd", Ssh: "root@a", Addr: "192.0.2.1"},
		SecretHash: secret.Hash(),
	}
}

func TestRegisterMakesAWorkingToken(t *testing.T) {
	s := serveMachines(t)
	secret := token.New()
	req := registerRequest(secret)
	req.Machine.Addr = "::ffff:192.0.2.1"
	req.Machine.PublicAddrs = []string{"2001:DB8:0::1", "2001:db8::1"}
	retried := rpctest.WithRequestID(t.Context(), ids.New())
	first, err := s.admin.Register(retried, req)
	must.NoError(t, err)
	row := first.GetMachine()
	if row.GetAddr() != "192.0.2.1" || !slices.Equal(row.GetPublicAddrs(), []string{"2001:db8::1"}) {
		t.Errorf("the machine is %v", row)
	}
	again, err := s.admin.Register(retried, req)
	if err != nil || !proto.Equal(again, first) {
		t.Errorf("a retry gets %v, %v", again, err)
	}
	report := &machinepb.ReportRequest{Facts: &machinepb.Facts{BootId: "boot1"}}
	_, err = s.as(secret.Text(row.GetTokenId())).Report(t.Context(), report)
	must.NoError(t, err)

	_, err = s.admin.Register(t.Context(), registerRequest(token.New()))
	must.NoError(t, err)
	_, err = s.admin.Register(retried, req)
	rpctest.WantError(t, err, errs.Conflict, "in the meantime")
}

func TestRegisterRefusesWhatIsNotPlainText(t *testing.T) {
	s := serveMachines(t)
	for word, change := range map[string]func(*machinepb.Machine){
		"machine name":     func(m *machinepb.Machine) { m.Name = "a; reboot" },
		"/etc/machine-id":  func(m *machinepb.Machine) { m.SystemId = "" },
		"-oProxyCommand=x": func(m *machinepb.Machine) { m.Ssh = "-oProxyCommand=x" },
		"root@a reboot":    func(m *machinepb.Machine) { m.Ssh = "root@a reboot" },
		"control":          func(m *machinepb.Machine) { m.Server = "a\x1b[2J" },
		"a.example.com":    func(m *machinepb.Machine) { m.Addr = "a.example.com" },
		"fe80::1%}":        func(m *machinepb.Machine) { m.Addr = "fe80::1%}" },
		"0.0.0.0":          func(m *machinepb.Machine) { m.PublicAddrs = []string{"0.0.0.0"} },
	} {
		req := registerRequest(token.New())
		change(req.GetMachine())
		_, err := s.admin.Register(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid, word)
	}
}

func TestSettingsAreChecked(t *testing.T) {
	s := serveMachines(t)
	for _, req := range []*machinepb.SetSettingsRequest{
		{Network: 3}, {MeshPort: 65536}, {Servers: 10}, {MeshPrefix: "10.0.0.0"}, {MeshPrefix: "10.0.0.1/24"},
		{MeshPrefix: "10.0.0.0/8"}, {MeshPrefix: "10.0.0.0/25"}, {MeshPrefix: "192.0.2.0/24"}, {MeshPrefix: "fd00::/16"},
	} {
		_, err := s.admin.SetSettings(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid)
	}
	set, err := s.admin.SetSettings(t.Context(), &machinepb.SetSettingsRequest{MeshPrefix: "10.9.0.0/16"})
	must.NoError(t, err)
	got, err := s.admin.GetSettings(t.Context(), &machinepb.GetSettingsRequest{})
	if err != nil || got.GetSettings().GetMeshPrefix() != "10.9.0.0/16" || !proto.Equal(got.GetSettings(), set.GetSettings()) {
		t.Errorf("the settings were set to %v, and are %v, %v", set, got, err)
	}
}

// nextChange returns the next response that is no heartbeat.
func nextChange(stream grpc.ServerStreamingClient[machinepb.WatchResponse]) (*machinepb.WatchResponse, error) {
	for {
		response, err := stream.Recv()
		if !response.GetHeartbeat() {
			return response, err
		}
	}
}

func TestWatchTellsAMachineItsPeersAndItsDrain(t *testing.T) {
	s := serveMachines(t)
	ctx, cancel := context.WithTimeout(t.Context(), wait.Scaled(time.Minute))
	defer cancel()
	a := s.as(s.Machine("a", "192.0.2.1"))
	stream, err := a.Watch(ctx, &machinepb.WatchRequest{})
	must.NoError(t, err)
	await := func(wanted func(*machinepb.WatchResponse) bool) {
		t.Helper()
		for {
			response, err := nextChange(stream)
			must.NoError(t, err)
			if own := response.GetMachine(); own.GetName() != "a" || own.GetSsh() != "" {
				t.Fatalf("the machine gets %v", own)
			}
			if wanted(response) {
				return
			}
		}
	}
	await(func(r *machinepb.WatchResponse) bool { return slices.Equal(r.GetServerAddrs(), s.Servers()) })

	s.Report("a", &machinepb.Facts{BootId: "boot1"})
	if response, err := stream.Recv(); !response.GetHeartbeat() {
		t.Fatalf("the machine's own report causes %v, %v", response, err)
	}

	key := make([]byte, 32)
	s.Machine("b", "192.0.2.2")
	s.Report("b", &machinepb.Facts{BootId: "boot1", PublicKey: key})
	_, err = s.admin.SetSettings(ctx, &machinepb.SetSettingsRequest{Network: machinepb.Network_NETWORK_MESH})
	must.NoError(t, err)
	peer := &machinepb.Peer{Name: "b", Addr: "192.0.2.2", MeshAddr: "10.197.0.2", PublicKey: key}
	await(func(r *machinepb.WatchResponse) bool {
		return len(r.GetPeers()) == 1 && proto.Equal(r.GetPeers()[0], peer)
	})

	s.Report("b", &machinepb.Facts{BootId: "boot1", Addrs: []string{"2001:db8::2", "no address"}})
	await(func(r *machinepb.WatchResponse) bool {
		has := func(addr string) bool { return slices.Contains(r.GetMachineAddrs(), addr) }
		return has("192.0.2.2") && has("10.197.0.2") && has("2001:db8::2") && !has("no address") && len(r.GetServerPorts()) > 0
	})

	answer, err := a.Drain(ctx, &machinepb.DrainRequest{Name: "b", Reason: machinepb.Drain_REASON_SHUTDOWN})
	if own := answer.GetMachine(); err != nil || own.GetName() != "a" || own.GetSsh() != "" {
		t.Fatalf("the drain gets %v, %v", own, err)
	}
	await(func(r *machinepb.WatchResponse) bool { return r.GetMachine().GetDrain() != nil })
	_, err = s.admin.Resume(ctx, &machinepb.ResumeRequest{Name: "a"})
	must.NoError(t, err)
	await(func(r *machinepb.WatchResponse) bool {
		return r.GetMachine().GetDrain().GetPhase() == machinepb.Drain_PHASE_RESUMING
	})
}

func TestWatchSaysNothingWithoutAQuorum(t *testing.T) {
	s := serveMachines(t)
	a := s.as(s.Machine("a", "192.0.2.1"))
	s.OnReadBarrier(func(context.Context) error { return errs.New(errs.Unavailable, "no quorum") })
	stream, err := a.Watch(t.Context(), &machinepb.WatchRequest{})
	must.NoError(t, err)
	_, err = stream.Recv()
	rpctest.WantError(t, err, errs.Unavailable, "no quorum")
}

func TestReportRefusesAKeyOfAnotherLength(t *testing.T) {
	s := serveMachines(t)
	facts := &machinepb.Facts{BootId: "boot1", PublicKey: make([]byte, 31)}
	_, err := s.as(s.Machine("a", "192.0.2.1")).Report(t.Context(), &machinepb.ReportRequest{Facts: facts})
	rpctest.WantError(t, err, errs.Invalid, "31 bytes")
}

func TestARepeatedReportSucceedsAlthoughItsCommandDiffers(t *testing.T) {
	s := serveMachines(t)
	service := s.as(s.Machine("a", "192.0.2.1"))
	retried := rpctest.WithRequestID(t.Context(), ids.New())

	// The facts stand in for the memory of instances, which the server adds.
	for _, available := range []uint64{1, 2} {
		facts := &machinepb.Facts{BootId: "boot1", MemoryAvailableBytes: available}
		_, err := service.Report(retried, &machinepb.ReportRequest{Facts: facts})
		must.NoError(t, err)
	}
	if got := s.Store.Read().Machine("a").GetFacts().GetMemoryAvailableBytes(); got != 1 {
		t.Errorf("the available memory is %d, want that of the first try", got)
	}
}

func TestRebootStartsARoundUnlessAMachineStaysDrained(t *testing.T) {
	s := serveMachines(t)
	s.Machine("a", "192.0.2.1")
	s.Report("a", &machinepb.Facts{BootId: "first"})
	_, err := s.admin.Drain(t.Context(), &machinepb.DrainRequest{Name: "a", Reason: machinepb.Drain_REASON_MANUAL, Force: true})
	must.NoError(t, err)
	req := &machinepb.RebootRequest{Names: []string{"a"}, Force: true}
	_, err = s.admin.Reboot(t.Context(), req)
	rpctest.WantError(t, err, errs.Conflict, "waypoint machine resume a")

	_, err = s.admin.Resume(t.Context(), &machinepb.ResumeRequest{Name: "a"})
	must.NoError(t, err)
	reply, err := s.admin.Reboot(t.Context(), req)
	must.NoError(t, err)
	if round := reply.GetRound(); !round.Runs() || !round.GetRebootOnly() || !round.GetForce() {
		t.Errorf("the round is %v", round)
	}
}
