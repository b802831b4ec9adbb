package rpctest

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/policypb"
	"waypoint/errs"
	"waypoint/internal/access"
	"waypoint/internal/ids"
	"waypoint/internal/token"
	"waypoint/internal/wait"
	"waypoint/rpc/policy"
)

// accessWait bounds one call of Access.
const accessWait = 20 * time.Second

// Caller is one way to call a server, for Access.
type Caller struct {
	Name string
	Conn grpc.ClientConnInterface
	// Kind is the kind of caller that the credentials authenticate.
	// CALLER_ANONYMOUS: none were sent. CALLER_UNSPECIFIED: they are invalid
	// (revoked, expired, of another cluster).
	Kind policypb.Caller
	// Role is that of a user. Default: administrator.
	Role authpb.Role
}

// UserWith returns the text of a new user token with a role, for these projects or for all.
func (f *Fixture) UserWith(role authpb.Role, projects ...string) string {
	f.t.Helper()
	secret := token.New()
	row := &authpb.Token{
		SecretHash: secret.Hash(),
		Id:         ids.New(),
		Kind:       authpb.TokenKind_TOKEN_KIND_USER,
		Subject:    access.RoleName(role),
		CreatedBy:  "bootstrap",
		Role:       role,
		Projects:   projects,
	}
	f.Do(&commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: row}})
	return secret.Text(row.GetId())
}

// Methods returns the full names of a server's methods, sorted.
func Methods(services map[string]grpc.ServiceInfo) []string {
	var list []string
	for service, info := range services {
		for _, method := range info.Methods {
			list = append(list, "/"+service+"/"+method.Name)
		}
	}
	slices.Sort(list)
	return list
}

// Access calls each method as each caller, with an empty message, and fails the
// test if the server admits a caller that the method's policy does not name or whose role
// lacks the right, or if it refuses any other caller. It works on any server, even one with no real state.
func Access(t *testing.T, methods []string, callers []Caller) {
	t.Helper()
	table, err := policy.Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, method := range methods {
		rule := table.Lookup(method)
		if rule == nil {
			t.Errorf("%s: no policy", method)
			continue
		}
		for _, caller := range callers {
			want := expected(rule, caller)
			err := Call(t.Context(), caller.Conn, method)
			if got := refusal(err); got != want {
				t.Errorf("%s as %s: refused as %v, want %v (0: admitted); error: %v",
					method, caller.Name, got, want, err)
			}
		}
	}
}

// expected is the kind of refusal that a caller must get, 0 for none.
func expected(rule *policypb.Policy, caller Caller) errs.Kind {
	role := access.OfToken(&authpb.Token{Kind: authpb.TokenKind_TOKEN_KIND_USER, Role: caller.Role})
	switch {
	case policy.Open(rule):
		return 0
	case caller.Kind == policypb.Caller_CALLER_USER && role.Holds(rule.GetRight()) != nil:
		return errs.PermissionDenied
	case caller.Kind == policypb.Caller_CALLER_JOB && rule.GetRight() == policypb.Right_RIGHT_RUN:
		// Only jobs about the swarm have this right, and the caller's job is about a project.
		return errs.PermissionDenied
	case policy.Admits(rule, caller.Kind):
		return 0
	case caller.Kind == policypb.Caller_CALLER_UNSPECIFIED, caller.Kind == policypb.Caller_CALLER_ANONYMOUS:
		return errs.Unauthenticated
	}
	return errs.PermissionDenied
}

// refusal is the kind of an error that refuses the caller, 0 for any other.
func refusal(err error) errs.Kind {
	switch kind := errs.KindOf(err); kind {
	case errs.Unauthenticated, errs.PermissionDenied:
		return kind
	}
	return 0
}

// Call calls a method of any shape with one empty message and returns the error of the first answer. It returns nil if
// the method answers, or ends its stream without an error.
func Call(ctx context.Context, conn grpc.ClientConnInterface, method string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.Scaled(accessWait))
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	// A refused stream may end before the message is sent; Recv returns the reason.
	if err := stream.SendMsg(&emptypb.Empty{}); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if err := stream.CloseSend(); err != nil {
		return err
	}
	if err := stream.RecvMsg(&emptypb.Empty{}); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Own returns only Waypoint's own methods.
func Own(methods []string) []string {
	foreign := func(method string) bool { return !strings.HasPrefix(method, "/waypoint.") }
	return slices.DeleteFunc(slices.Clone(methods), foreign)
}
