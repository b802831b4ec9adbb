package cluster

import (
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/authpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/internal/token"
	"waypoint/rpc/rpctest"
)

// machines returns a client of the i-th node for the holder of a token.
func (g *group) machines(i int, token string) machinepb.MachineServiceClient {
	return machinepb.NewMachineServiceClient(g.dial(i, token).Conn())
}

// machineToken registers a machine, and returns the token of its machine service.
func (g *group) machineToken(name, addr string) string {
	g.t.Helper()
	secret := token.New()
	answer, err := g.machines(0, g.Token).Register(g.context(time.Minute), &machinepb.RegisterRequest{
		Machine:    &machinepb.Machine{Name: name, SystemId: "system-" + name, Addr: addr},
		SecretHash: secret.Hash(),
	})
	g.check(err)
	return secret.Text(answer.GetMachine().GetTokenId())
}

// lesserTokens returns a token of each kind and role that must not be able to act on machines.
func (g *group) lesserTokens() []string {
	g.t.Helper()
	tokens := []string{g.entrypointToken("shop")}
	for _, req := range []*authpb.CreateTokenRequest{
		{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_VIEWER},
		{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER},
		{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: authpb.Role_ROLE_DEVELOPER, Projects: []string{"shop"}},
		{Kind: authpb.TokenKind_TOKEN_KIND_RUNNER, Host: "a"},
	} {
		req.Subject = "a"
		made, err := token.Create(g.context(time.Minute), authpb.NewAuthClient(g.dial(0, g.Token).Conn()), req)
		g.check(err)
		tokens = append(tokens, made.GetText())
	}
	return tokens
}

func TestOnlyAdminsMakeAMachineServiceAct(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 3)
	ctx := g.context(time.Minute)
	ownToken := g.machineToken("a", "192.0.2.1")
	otherToken := g.machineToken("b", "192.0.2.2")
	own, other, admin := g.machines(1, ownToken), g.machines(2, otherToken), g.machines(0, g.Token)
	report := &machinepb.ReportRequest{Facts: &machinepb.Facts{BootId: "boot", PublicKey: make([]byte, 32)}}
	_, err := own.Report(ctx, report)
	g.check(err)
	watch, err := own.Watch(ctx, &machinepb.WatchRequest{})
	g.check(err)
	response, err := watch.Recv()
	g.check(err)

	_, err = other.Report(ctx, report)
	rpctest.WantError(t, err, errs.Conflict, "WireGuard key")
	reboot := &machinepb.DrainRequest{Name: "a", Reason: machinepb.Drain_REASON_REBOOT, Force: true}
	for _, text := range append(g.lesserTokens(), ownToken, otherToken) {
		client := g.machines(2, text)
		refused := func(_ any, err error) {
			t.Helper()
			rpctest.WantError(t, err, errs.PermissionDenied)
		}
		refused(client.Drain(ctx, reboot))
		refused(client.Resume(ctx, &machinepb.ResumeRequest{Name: "a"}))
		refused(client.Remove(ctx, &machinepb.RemoveRequest{Name: "b"}))
		refused(client.SetSettings(ctx, &machinepb.SetSettingsRequest{Network: machinepb.Network_NETWORK_MESH}))
		refused(client.Register(ctx, &machinepb.RegisterRequest{
			Machine: &machinepb.Machine{Name: "b", SystemId: "system-b", Addr: "192.0.2.66"},
		}))
	}

	// The admin's reboot is the only change that the machine service hears of.
	drained, err := admin.Drain(ctx, reboot)
	g.check(err)
	for response.GetMachine().GetDrain() == nil {
		response, err = watch.Recv()
		g.check(err)
	}
	peers := response.GetPeers()
	samePeers := len(peers) == 1 && peers[0].GetAddr() == "192.0.2.2" && peers[0].GetMeshAddr() == ""
	if !samePeers || response.GetMachine().GetDrain().GetId() != drained.GetMachine().GetDrain().GetId() {
		t.Errorf("the machine service is told %v", response)
	}

	_, err = admin.Remove(ctx, &machinepb.RemoveRequest{Name: "a"})
	g.check(err)
	for err == nil {
		_, err = watch.Recv()
	}
	rpctest.WantError(t, err, errs.Unauthenticated)
}

func TestAMachineTokenIsListedAuditedAndRevoked(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	ctx := g.context(time.Minute)
	service := g.machines(0, g.machineToken("a", "192.0.2.1"))
	_, err := service.Drain(ctx, &machinepb.DrainRequest{Reason: machinepb.Drain_REASON_REBOOT})
	rpctest.WantError(t, err, errs.PermissionDenied)
	watch, err := service.Watch(ctx, &machinepb.WatchRequest{})
	g.check(err)
	first, err := watch.Recv()
	g.check(err)

	tokens := authpb.NewAuthClient(g.dial(0, g.Token).Conn())
	list, err := tokens.ListTokens(ctx, &authpb.ListTokensRequest{})
	g.check(err)
	id := first.GetMachine().GetTokenId()
	isListed := func(row *authpb.Token) bool {
		return row.GetId() == id && row.GetKind() == authpb.TokenKind_TOKEN_KIND_MACHINE && row.GetSubject() == "a"
	}
	if !slices.ContainsFunc(list.GetTokens(), isListed) {
		t.Errorf("the tokens are %v", list.GetTokens())
	}
	_, err = tokens.RevokeToken(ctx, &authpb.RevokeTokenRequest{Id: id})
	g.check(err)
	for err == nil {
		_, err = watch.Recv()
	}
	rpctest.WantError(t, err, errs.Unauthenticated, "revoked")

	lines := g.auditLines()
	isRefusal := func(line string) bool {
		byMachine := strings.Contains(line, `MachineService/Drain","caller":{"kind":"machine","subject":"a"`)
		return byMachine && strings.Contains(line, `"reason":"reboot"`) && strings.Contains(line, "permission_denied")
	}
	if !slices.ContainsFunc(lines, isRefusal) {
		t.Errorf("the audit log lacks the refused drain:\n%s", strings.Join(lines, "\n"))
	}
}
