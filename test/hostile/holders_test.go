package hostile

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"waypoint/api/authpb"
	"waypoint/api/configpb"
	"waypoint/api/jobpb"
	"waypoint/api/logspb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/protocol"
	"waypoint/test/must"
)

const (
	// hammerTime is how long the holders of tokens call as fast as they can.
	hammerTime = time.Second
	// hammerCalls is how many calls each of them makes at a time on each node.
	hammerCalls = 20
	// mostOpen is how many calls a token may have open on a node.
	mostOpen = tokenCalls / 5
)

// holder is somebody with a valid token.
type holder struct{ name, token string }

// holders returns one of each kind and role.
func (n *nodes) holders(t *testing.T, victim *app) []holder {
	t.Helper()
	create := func(request *authpb.CreateTokenRequest) string {
		request.Subject = "hostile"
		reply, err := token.Create(t.Context(), authpb.NewAuthClient(n.api.Conn()), request)
		must.NoError(t, err)
		return reply.GetText()
	}
	var list []holder
	for _, role := range access.Roles() {
		list = append(list, holder{access.RoleName(role), create(&authpb.CreateTokenRequest{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: role})})
	}
	runner := create(&authpb.CreateTokenRequest{Kind: authpb.TokenKind_TOKEN_KIND_RUNNER})
	return append(list, holder{"runner", runner}, holder{"job", n.job(t, runner, victim)}, holder{"entrypoint", victim.token})
}

func tokenOf(holders []holder, name string) string {
	return holders[slices.IndexFunc(holders, func(h holder) bool { return h.name == name })].token
}

// job has a runner take a job of the app, and returns the job's credential.
func (n *nodes) job(t *testing.T, runner string, a *app) string {
	t.Helper()
	session, err := runnerpb.NewRunnerServiceClient(n.plain(t, n.Addrs[0])).Session(with(t.Context(), runner))
	must.NoError(t, err)
	id := ids.New()
	hello := &runnerpb.Hello{Runner: &runnerpb.Runner{Id: id, Name: "hostile", Slots: 1, Generation: 1}}
	must.NoError(t, session.Send(&runnerpb.Up{Kind: &runnerpb.Up_Hello{Hello: hello}}))
	if _, err := jobpb.NewJobServiceClient(n.api.Conn()).Submit(t.Context(), &jobpb.SubmitRequest{Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_NOOP, Project: a.ref.GetProject(), App: a.ref.GetApp(), Workspace: a.ref.GetWorkspace(),
		Target: &jobpb.Target{RunnerId: id},
	}}); err != nil {
		t.Fatal(err)
	}
	for {
		down, err := session.Recv()
		must.NoError(t, err)
		if assign := down.GetAssign(); assign != nil {
			return assign.GetToken()
		}
	}
}

// with returns a context whose calls carry a token.
func with(ctx context.Context, token string) context.Context {
	return metadata.AppendToOutgoingContext(ctx, protocol.HeaderAuthorization, "Bearer "+token,
		protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
}

// methods returns those that clients call, but for the ones with which an administrator stops servers.
func methods() []protoreflect.MethodDescriptor {
	var list []protoreflect.MethodDescriptor
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			if !strings.HasPrefix(string(service.FullName()), "waypoint.") || service.Name() == "NodeService" || service.Name() == "Cluster" {
				continue
			}
			for j := range service.Methods().Len() {
				list = append(list, service.Methods().Get(j))
			}
		}
		return true
	})
	return list
}

// everyMethod calls one method after the other, as fast as it can. The answers do not matter.
func everyMethod(ctx context.Context, conn *grpc.ClientConn, first int, count *atomic.Int64) {
	all := methods()
	for i := first; ctx.Err() == nil; i++ {
		m := all[i%len(all)]
		once, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		stream, err := conn.NewStream(once, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/"+string(m.Parent().FullName())+"/"+string(m.Name()))
		if err == nil && stream.SendMsg(dynamicpb.NewMessage(m.Input())) == nil {
			_ = stream.CloseSend()
			_ = stream.RecvMsg(dynamicpb.NewMessage(m.Output()))
		}
		cancel()
		count.Add(1)
	}
}

// openCalls lets somebody follow the log of an app with as many calls as the node takes.
func openCalls(t *testing.T, n *nodes) {
	victim := n.deployIn("watched")
	ctx, cancel := context.WithCancel(with(t.Context(), tokenOf(n.holders(t, victim), "viewer")))
	defer cancel()
	conns := []*grpc.ClientConn{n.plain(t, n.Addrs[0]), n.plain(t, n.Addrs[0])}
	var refused atomic.Int64
	each(16, mostOpen+100, func(i int) {
		stream, err := logspb.NewLogsClient(conns[i%len(conns)]).Stream(ctx, &logspb.StreamRequest{App: victim.ref, Follow: true})
		if err != nil {
			t.Errorf("log reader %d: %v", i, err)
			return
		}
		if _, err = stream.Recv(); errs.Is(errs.FromStatus(err), errs.Exhausted) && strings.Contains(err.Error(), "token_calls") {
			refused.Add(1)
		} else if err != nil {
			t.Errorf("log reader %d: %v", i, err)
		}
	})
	if got := refused.Load(); got != 100 {
		t.Errorf("%d calls were refused, want 100", got)
	}
	t.Logf("with %d open calls the nodes hold %d MiB", mostOpen, n.usage().Memory>>20)
}

// fillState lets a developer add as much as the cluster takes. That must leave room for others, and what was added
// can be deleted.
func fillState(t *testing.T, n *nodes) {
	a := n.deployIn("filled")
	ctx := with(t.Context(), tokenOf(n.holders(t, a), "developer"))
	conn := n.plain(t, n.Addrs[0])
	set := func(change func(*configpb.Change)) error {
		request := &configpb.SetRequest{}
		for i := range 4 {
			c := &configpb.Change{Scope: &configpb.Scope{Project: a.ref.GetProject()}, Name: fmt.Sprint("LARGE_", i)}
			change(c)
			request.Changes = append(request.Changes, c)
		}
		_, err := configpb.NewConfigClient(conn).Set(ctx, request)
		return errs.FromStatus(err)
	}
	const size = 60 << 10 // of a value
	value, added := strings.Repeat("x", size), 0
	var err error
	for ; err == nil && added < stateLimit<<20; added += 4 * size {
		err = set(func(c *configpb.Change) { c.Name, c.Value = fmt.Sprint(c.GetName(), "_", added), value })
	}
	if !errs.Is(err, errs.Exhausted) || !strings.Contains(err.Error(), "state_limit") || added > stateLimit<<20/3 {
		t.Errorf("after %d KiB: %v", added>>10, err)
	}
	if err := set(func(c *configpb.Change) { c.Name, c.Delete = c.GetName()+"_0", true }); err != nil {
		t.Errorf("delete variables: %v", err)
	}
	if _, err := projectpb.NewProjectServiceClient(conn).DestroyProject(ctx, &projectpb.DestroyProjectRequest{Name: "none"}); !errs.Is(errs.FromStatus(err), errs.NotFound) {
		t.Errorf("destroy a project: %v", err)
	}
	n.deployIn("another")
}

// everyHolder lets a holder of each kind of token call all methods as fast as it can, all at the same time.
func everyHolder(t *testing.T, n *nodes) {
	holders := n.holders(t, n.deployIn("hammered"))
	ctx, cancel := context.WithTimeout(t.Context(), hammerTime)
	defer cancel()
	var all sync.WaitGroup
	counts := map[string]*atomic.Int64{}
	for _, h := range holders {
		count := &atomic.Int64{}
		counts[h.name] = count
		for _, addr := range n.Addrs {
			conn := n.plain(t, addr)
			for i := range hammerCalls {
				all.Go(func() { everyMethod(with(ctx, h.token), conn, i*len(methods())/hammerCalls, count) })
			}
		}
	}
	all.Wait()
	for name, count := range counts {
		t.Logf("%s: %d calls", name, count.Load())
	}
}
