package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"waypoint/api/apppb"
	"waypoint/api/authpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/entrypointpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/protocol"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// documented returns who may call each method according to docs/reference/rights.md, by "Service/Method".
func documented(t *testing.T) map[string][]string {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/rights.md")
	must.NoError(t, err)
	_, table, _ := strings.Cut(string(page), "<!-- generated: rights -->")
	table, _, _ = strings.Cut(table, "<!-- end -->")
	callers := map[string][]string{}
	for line := range strings.Lines(table) {
		who, services, _ := strings.Cut(strings.Trim(line, "| \n"), " | ")
		for list := range strings.SplitSeq(services, "; ") {
			service, methods, _ := strings.Cut(list, ": ")
			for method := range strings.SplitSeq(methods, ", ") {
				callers[service+"/"+method] = strings.Split(who, ", ")
			}
		}
	}
	return callers
}

// userWith makes a token with a role and returns a caller with it.
func (g *group) userWith(role authpb.Role, projects ...string) caller {
	g.t.Helper()
	reply, err := token.Create(g.context(time.Minute), authpb.NewAuthClient(g.dial(0, g.Token).Conn()),
		&authpb.CreateTokenRequest{Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "test", Role: role, Projects: projects})
	g.check(err)
	return caller{name: "a " + access.RoleName(role), kind: access.RoleName(role), conn: g.connect(reply.GetText())}
}

// connect returns an open connection to the first node. Without one, a stream or a call with a short deadline fails on
// a busy machine.
func (g *group) connect(token string) grpc.ClientConnInterface {
	g.t.Helper()
	conn := g.dial(0, token).Conn()
	g.check(harness.Until(g.t.Context(), time.Minute, func() error {
		_, err := authpb.NewAuthClient(conn).ListTokens(g.context(time.Minute), &authpb.ListTokensRequest{})
		if errs.Is(err, errs.PermissionDenied) {
			return nil
		}
		return err
	}))
	return conn
}

// ownMethods returns the methods of the API, without those between servers.
func ownMethods(t *testing.T, g *group) []protoreflect.MethodDescriptor {
	return slices.DeleteFunc(offeredMethods(t, g), func(m protoreflect.MethodDescriptor) bool {
		return !strings.HasPrefix(string(m.FullName()), "waypoint.") || m.Parent().Name() == "NodeService"
	})
}

// TestRoles calls every method with every role, and compares with the table that people read.
func TestRoles(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	table := documented(t)
	for _, role := range access.Roles() {
		c := g.userWith(role)
		for _, m := range ownMethods(t, g) {
			callers := table[string(m.Parent().Name())+"/"+string(m.Name())]
			if callers == nil {
				t.Errorf("docs/reference/rights.md does not mention %s", m.FullName())
			}
			want := slices.Contains(callers, c.kind) || slices.Contains(callers, "everybody")
			if got, err := c.getsIn(g, m); got != want {
				t.Errorf("%s by %s: admitted %v, want %v (%v)", m.FullName(), c.name, got, want, err)
			}
		}
	}
}

// names are those of one object of each kind, all of one project.
type names struct {
	project, app, workspace string
	others                  []string // IDs and hostnames
}

// hidden is a value that only the project's developers may see.
const hidden = "correct-horse"

// newBank makes a project with an object of each kind.
func newBank(g *group) names {
	g.t.Helper()
	n := names{project: "bank", app: "teller", workspace: "vault", others: []string{"money.example.com"}}
	ref := &apppb.Ref{Project: n.project, App: n.app, Workspace: n.workspace}
	ctx, conn := g.context(time.Minute), g.dial(0, g.Token).Conn()
	made, err := harness.RecordDeployment(ctx, conn, ref)
	g.check(err)
	d := made.GetDeployment()
	_, err = configpb.NewConfigClient(conn).Set(ctx, &configpb.SetRequest{Changes: []*configpb.Change{
		{Scope: &configpb.Scope{Project: n.project}, Name: "PASSWORD", Value: hidden},
	}})
	g.check(err)
	_, err = hostnamepb.NewHostnameServiceClient(conn).AddHostname(ctx, &hostnamepb.AddHostnameRequest{Name: n.others[0], App: ref})
	g.check(err)
	release, err := deploymentpb.NewDeploymentServiceClient(conn).CreateRelease(ctx, &deploymentpb.CreateReleaseRequest{App: ref, DeploymentId: d.GetId(), Plugin: "noop"})
	g.check(err)
	job, err := jobpb.NewJobServiceClient(conn).Submit(ctx, &jobpb.SubmitRequest{Spec: &jobpb.Spec{
		Operation: jobpb.Operation_OPERATION_NOOP, Project: n.project, App: n.app, Workspace: n.workspace,
	}})
	g.check(err)
	builds, err := deploymentpb.NewDeploymentServiceClient(conn).ListBuilds(ctx, &deploymentpb.ListBuildsRequest{App: ref})
	g.check(err)
	n.others = append(n.others, d.GetId(), d.GetArtifactId(), d.GetTokenId(), release.GetRelease().GetId(), job.GetJob().GetId(),
		builds.GetBuilds()[0].GetId(), g.attachInstance(made.GetEntrypointToken()))
	return n
}

// attachInstance attaches an instance until the test ends, and returns its ID.
func (g *group) attachInstance(token string) string {
	g.t.Helper()
	stream, err := entrypointpb.NewEntrypointClient(g.connect(token)).Attach(g.t.Context())
	g.check(err)
	id := ids.New()
	g.check(stream.Send(&entrypointpb.Up{Kind: &entrypointpb.Up_Hello{Hello: &entrypointpb.Hello{InstanceId: id, Generation: 1}}}))
	_, err = stream.Recv()
	g.check(err)
	return id
}

// TestOtherProjectsDoNotExist calls every method as a developer of another project, with the name of
// each object in all of its fields. The answers must be those for objects that do not exist.
func TestOtherProjectsDoNotExist(t *testing.T) {
	t.Parallel()
	g := startGroup(t, 1)
	bank := newBank(g)
	none := names{project: "none", app: "nobody", workspace: "void", others: []string{"nosuch.example.com"}}
	for range bank.others[1:] {
		none.others = append(none.others, ids.New())
	}
	developer, admin := g.userWith(authpb.Role_ROLE_DEVELOPER, "shop"), g.userWith(authpb.Role_ROLE_ADMIN)
	shown := 0
	for _, m := range ownMethods(t, g) {
		policy := proto.GetExtension(m.Options(), policypb.E_Policy).(*policypb.Policy)
		seen := false
		for i := range bank.others {
			hidden, missing := developer.answer(g, m, bank.request(m, i)), developer.answer(g, m, none.request(m, i))
			a, b := bank.masked(hidden, i), none.masked(missing, i)
			isLimited := strings.Contains(a+b, "too many logins") // That refusal comes before the request is read.
			if a != b && !strings.HasPrefix(b, "answered") && !isLimited {
				t.Errorf("%s with %s:\n%s\nand for a missing object:\n%s", m.FullName(), bank.others[i], hidden, missing)
			}
			if strings.HasPrefix(hidden, "answered") && bank.in(hidden) {
				t.Errorf("%s with %s tells of the other project: %s", m.FullName(), bank.others[i], hidden)
			}
			seen = seen || policy.GetReadOnly() && bank.in(admin.answer(g, m, bank.request(m, i)))
		}
		if all := developer.answer(g, m, dynamicpb.NewMessage(m.Input())); bank.in(all) {
			t.Errorf("%s without a name tells of the other project: %s", m.FullName(), all)
		}
		if seen {
			shown++
		}
	}
	if shown < 12 {
		t.Errorf("only %d methods show the project to an administrator: the test asks wrongly", shown)
	}
}

// request returns a request of the method with the names in all fields, the i-th where it fits no other.
func (n names) request(m protoreflect.MethodDescriptor, i int) proto.Message {
	request := dynamicpb.NewMessage(m.Input())
	n.fill(request, n.others[i], 4)
	return request
}

func (n names) fill(m protoreflect.Message, other string, depth int) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		switch {
		case f.ContainingOneof() != nil && m.WhichOneof(f.ContainingOneof()) != nil, f.IsMap():
		case f.Name() == "page_token":
		case f.Name() == "resume": // an exec session: it would wait for an instance that may be moving
		case f.Kind() == protoreflect.StringKind && f.IsList():
			m.Mutable(f).List().Append(protoreflect.ValueOfString(n.of(f, other)))
		case f.Kind() == protoreflect.StringKind:
			m.Set(f, protoreflect.ValueOfString(n.of(f, other)))
		case f.Kind() == protoreflect.EnumKind && !f.IsList():
			m.Set(f, protoreflect.ValueOfEnum(1))
		case f.Kind() != protoreflect.MessageKind || depth == 0 || strings.HasPrefix(string(f.Message().FullName()), "google."):
		case f.IsList():
			n.fill(m.Mutable(f).List().AppendMutable().Message(), other, depth-1)
		default:
			n.fill(m.Mutable(f).Message(), other, depth-1)
		}
	}
}

func (n names) of(f protoreflect.FieldDescriptor, other string) string {
	switch f.Name() {
	case "project", "projects":
		return n.project
	case "app", "apps":
		return n.app
	case "workspace":
		return n.workspace
	case "name":
		if strings.HasPrefix(string(f.FullName()), "waypoint.project.") {
			return n.project
		}
	case "deployment": // of a scope
		return ""
	}
	return other
}

// masked returns an answer without the names that it was asked with.
func (n names) masked(answer string, i int) string {
	return strings.NewReplacer(n.others[i], "OTHER", strings.ToLower(n.others[i]), "OTHER", n.project, "PROJECT", n.app, "APP", n.workspace, "WORKSPACE").Replace(answer)
}

// in reports whether the text has any of the names, or the hidden.
func (n names) in(text string) bool {
	return slices.ContainsFunc(append([]string{n.project, n.app, n.workspace, hidden}, n.others...), func(name string) bool {
		return strings.Contains(text, name)
	})
}

// answer calls a method and returns what came back as text: "answered" and the messages, or the error.
func (c caller) answer(g *group, m protoreflect.MethodDescriptor, request proto.Message) string {
	ctx, cancel := context.WithTimeout(g.t.Context(), 3*time.Second)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, protocol.HeaderRanges, protocol.EncodeRanges(protocol.Current()))
	stream, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name()))
	if err != nil {
		return errText(err)
	}
	if err := stream.SendMsg(request); err != nil && !errors.Is(err, io.EOF) {
		return errText(err)
	}
	_ = stream.CloseSend()
	text := "answered"
	for {
		reply := dynamicpb.NewMessage(m.Output())
		if err := stream.RecvMsg(reply); errors.Is(err, io.EOF) || err != nil && text != "answered" {
			return text
		} else if err != nil {
			return errText(err)
		}
		text += " " + prototext.Format(reply)
		if m.Parent().Name() == "WatchService" {
			return text // it never ends, and says no more until something changes
		}
	}
}

func errText(err error) string {
	err = errs.FromStatus(err)
	return fmt.Sprintf("%v: %v", errs.KindOf(err), err)
}
