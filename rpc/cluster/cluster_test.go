package cluster_test

import (
	"context"
	"io"
	"math"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/authpb"
	"waypoint/api/clusterpb"
	"waypoint/api/nodepb"
	"waypoint/errs"
	"waypoint/internal/ids"
	"waypoint/rpc/cluster"
	"waypoint/rpc/rpctest"
	"waypoint/version"
)

// fake is the parts of a node, and records calls.
type fake struct {
	now                time.Time
	requestID, tokenID string
	lifetime           time.Duration
	joined             *clusterpb.JoinRequest
	removed            string
	force, compromised bool

	members []*clusterpb.Member // nil: one that is not in the state
	status  map[string]*nodepb.StatusResponse
	leader  string // that Transfer was asked for
	archive func(w io.Writer) error

	freeMemory int64
	dir        string        // of received archives
	receiving  chan struct{} // receives a value for the first one
}

func (f *fake) Members() []*clusterpb.Member {
	if f.members != nil {
		return f.members
	}
	return []*clusterpb.Member{{Node: &clusterpb.Node{Name: "a"}, Leader: true, Self: true}}
}

func (*fake) Refresh(context.Context) {}

func (f *fake) RaftPeers() (*clusterpb.RaftPeersResponse, error) {
	return &clusterpb.RaftPeersResponse{Term: 7}, nil
}

func (f *fake) CreateJoinToken(_ context.Context, requestID, tokenID string, lifetime time.Duration, _ uint32, _ []byte) (*clusterpb.CreateJoinTokenResponse, error) {
	f.requestID, f.tokenID, f.lifetime = requestID, tokenID, lifetime
	return &clusterpb.CreateJoinTokenResponse{Text: "join"}, nil
}

func (f *fake) AcceptJoin(_ context.Context, req *clusterpb.JoinRequest) (*clusterpb.JoinResponse, error) {
	f.joined = req
	return &clusterpb.JoinResponse{ClusterId: "c"}, nil
}

func (f *fake) RemoveNode(_ context.Context, req *nodepb.RemoveNodeRequest) (uint64, error) {
	f.requestID, f.tokenID, f.removed, f.force, f.compromised = req.GetRequestId(), req.GetTokenId(), req.GetNodeId(), req.GetForce(), req.GetCompromised()
	if req.GetNodeId() == lastVoter {
		return 0, errs.New(errs.Conflict, "the only voter")
	}
	return 1, nil
}

func (f *fake) AcceptClock(_ context.Context, req *clusterpb.AcceptClockRequest) (*clusterpb.AcceptClockResponse, error) {
	return &clusterpb.AcceptClockResponse{Held: req.GetCheck()}, nil
}

// lastVoter is the id of a node that cannot be removed.
const lastVoter = "01JNC00000000000000000000A"

func start(t *testing.T) (*fake, *rpctest.Fixture, *rpctest.Server) {
	f, c := rpctest.New(t), &fake{dir: t.TempDir(), freeMemory: math.MaxInt64, receiving: make(chan struct{}, 1)}
	return c, f, f.Serve(cluster.New(cluster.Config{
		State: f.State(), NodeID: f.NodeID, Roster: c, Admission: c, Removal: c, Leadership: c, Clock: c,
		Status: func() *nodepb.StatusResponse { return c.status[f.NodeID] }, Peer: c.peer, Now: func() time.Time { return c.now },
		Archive: func(w io.Writer) error { return c.archive(w) }, TempFile: c.TempFile, RootKeys: f.Keyring.IDs,
		FreeMemory: func() int64 { return c.freeMemory }, Logger: f.Logger,
	}))
}

func TestMembersAreShownWithoutAQuorum(t *testing.T) {
	_, f, server := start(t)
	f.OnReadBarrier(func(context.Context) error { return errs.New(errs.Unavailable, "no quorum") })
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	members, err := client.Members(t.Context(), &clusterpb.MembersRequest{})
	if err != nil || len(members.GetMembers()) != 1 || members.GetActiveNodeVersion() != version.Ranges().GetNode().GetCurrent() {
		t.Errorf("members %v %v", members, err)
	}
	peers, err := client.RaftPeers(t.Context(), &clusterpb.RaftPeersRequest{})
	if err != nil || peers.GetTerm() != 7 {
		t.Errorf("peers %v %v", peers, err)
	}
}

func TestClockIsPassedOn(t *testing.T) {
	_, f, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(f.User))
	if reply, err := client.AcceptClock(t.Context(), &clusterpb.AcceptClockRequest{Check: true}); err != nil || !reply.GetHeld() {
		t.Errorf("%v, %v", reply, err)
	}
}

func TestJoinTokenIsMadeForTheCaller(t *testing.T) {
	c, f, server := start(t)
	row, text := f.Token(authpb.TokenKind_TOKEN_KIND_USER, "ann")
	client := clusterpb.NewClusterClient(server.Dial(text))
	id := ids.New()
	answer, err := client.CreateJoinToken(rpctest.WithRequestID(t.Context(), id), &clusterpb.CreateJoinTokenRequest{})
	if err != nil || answer.GetText() != "join" || c.requestID != id || c.tokenID != row.GetId() || c.lifetime != time.Hour {
		t.Errorf("answer %v %v, asked with %q %q %v", answer, err, c.requestID, c.tokenID, c.lifetime)
	}
	for _, lifetime := range []*durationpb.Duration{{}, durationpb.New(-time.Hour), durationpb.New(31 * 24 * time.Hour), {Seconds: 1 << 62}} {
		_, err := client.CreateJoinToken(t.Context(), &clusterpb.CreateJoinTokenRequest{Lifetime: lifetime})
		rpctest.WantError(t, err, errs.Invalid, "lifetime")
	}
}

func TestANodeIsRemovedByNameOrID(t *testing.T) {
	c, f, server := start(t)
	row, text := f.Token(authpb.TokenKind_TOKEN_KIND_USER, "ann")
	client := clusterpb.NewClusterClient(server.Dial(text))
	member := c.known(t, f)
	for _, called := range []string{member.GetId(), member.GetName()} {
		id := ids.New()
		reply, err := client.RemoveNode(rpctest.WithRequestID(t.Context(), id), &clusterpb.RemoveNodeRequest{Node: called, Force: true})
		if err != nil || reply.GetNode().GetName() != member.GetName() || c.removed != member.GetId() || !c.force ||
			c.requestID != id || c.tokenID != row.GetId() {
			t.Errorf("%s: %v, %v; asked %+v", called, reply, err, c)
		}
	}
	// A call that is made again finds no member and must still get its answer.
	gone := ids.New()
	if reply, err := client.RemoveNode(t.Context(), &clusterpb.RemoveNodeRequest{Node: gone}); err != nil || reply.GetNode().GetId() != gone || c.force {
		t.Errorf("an id that is not a member's: %v, %v", reply, err)
	}
	_, err := client.RemoveNode(t.Context(), &clusterpb.RemoveNodeRequest{Node: "nobody"})
	rpctest.WantError(t, err, errs.NotFound, "nobody")
	_, err = client.RemoveNode(t.Context(), &clusterpb.RemoveNodeRequest{Node: lastVoter})
	rpctest.WantError(t, err, errs.Conflict, "only voter")
}

// known is a member of the fixture's state.
func (f *fake) known(t *testing.T, fixture *rpctest.Fixture) *clusterpb.Node {
	t.Helper()
	nodes := fixture.Store.Read().Nodes()
	if len(nodes) == 0 {
		t.Fatal("the fixture has no node")
	}
	return nodes[0]
}

func TestJoinNeedsNoTokenOfItsOwn(t *testing.T) {
	c, _, server := start(t)
	client := clusterpb.NewClusterClient(server.Dial(""))
	good := func() *clusterpb.JoinRequest {
		return &clusterpb.JoinRequest{TokenId: ids.New(), Secret: []byte("secret"), Csr: []byte("csr"),
			Node: &clusterpb.Node{Id: ids.New(), Name: "b", Addr: "b:9701"}}
	}
	if answer, err := client.Join(t.Context(), good()); err != nil || answer.GetClusterId() != "c" || c.joined.GetNode().GetName() != "b" {
		t.Errorf("join: %v %v", answer, err)
	}
	for word, spoil := range map[string]func(*clusterpb.JoinRequest){
		"carries no token":    func(r *clusterpb.JoinRequest) { r.Secret = nil },
		"certificate request": func(r *clusterpb.JoinRequest) { r.Csr = nil },
		"node id":             func(r *clusterpb.JoinRequest) { r.Node.Id = "" },
		"node name":           func(r *clusterpb.JoinRequest) { r.Node.Name = "a b" },
	} {
		req := good()
		spoil(req)
		_, err := client.Join(t.Context(), req)
		rpctest.WantError(t, err, errs.Invalid, word)
	}
}
