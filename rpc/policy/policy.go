// Package policy holds the access policy of each method: who may call it and
// which protocol version it requires. Waypoint's methods declare it as an
// option in their proto file; a table here has the policies of third-party
// services. Package serve authenticates callers.
package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"waypoint/api/policypb"
)

// ownPrefix is the common prefix of Waypoint's proto packages.
const ownPrefix = "waypoint."

// Table maps the full names of methods, "/package.Service/Method", to policies.
// It is complete when made and never changes.
type Table struct {
	methods map[string]*policypb.Policy
}

// Load reads the options of every service of this project that is linked into
// the program and adds the foreign services. It fails on a method that does not
// declare its callers, its protocol or the right that it needs.
func Load() (*Table, error) {
	table := &Table{methods: foreign()}
	var failure error
	protoregistry.GlobalFiles.RangeFiles(func(file protoreflect.FileDescriptor) bool {
		if !strings.HasPrefix(string(file.Package())+".", ownPrefix) {
			return true
		}
		failure = table.addFile(file)
		return failure == nil
	})
	if failure != nil {
		return nil, failure
	}
	return table, nil
}

func (t *Table) addFile(file protoreflect.FileDescriptor) error {
	for i := range file.Services().Len() {
		methods := file.Services().Get(i).Methods()
		for j := range methods.Len() {
			method := methods.Get(j)
			policy, err := declared(method)
			if err != nil {
				return err
			}
			t.methods[fullName(method)] = policy
		}
	}
	return nil
}

// declared returns the policy option of a method.
func declared(method protoreflect.MethodDescriptor) (*policypb.Policy, error) {
	policy, _ := proto.GetExtension(method.Options(), policypb.E_Policy).(*policypb.Policy)
	switch {
	case len(policy.GetCallers()) == 0:
		return nil, fmt.Errorf(
			"method %s declares no callers: add the option (waypoint.policy.policy)", method.FullName())
	case slices.Contains(policy.GetCallers(), policypb.Caller_CALLER_UNSPECIFIED):
		return nil, fmt.Errorf("method %s declares an unspecified caller", method.FullName())
	case policy.GetProtocol() == policypb.Protocol_PROTOCOL_UNSPECIFIED:
		return nil, fmt.Errorf("method %s declares no protocol: use PROTOCOL_NONE if it needs none", method.FullName())
	case policy.GetRight() == policypb.Right_RIGHT_UNSPECIFIED && slices.ContainsFunc(policy.GetCallers(), hasToken):
		return nil, fmt.Errorf("method %s declares no right that its callers need", method.FullName())
	}
	return policy, nil
}

func hasToken(caller policypb.Caller) bool {
	return caller != policypb.Caller_CALLER_ANONYMOUS && caller != policypb.Caller_CALLER_NODE
}

func fullName(method protoreflect.MethodDescriptor) string {
	return "/" + string(method.Parent().FullName()) + "/" + string(method.Name())
}

// foreign returns the policies of third-party services, whose proto files carry no option.
func foreign() map[string]*policypb.Policy {
	anonymous := &policypb.Policy{
		Callers:  []policypb.Caller{policypb.Caller_CALLER_ANONYMOUS},
		Protocol: policypb.Protocol_PROTOCOL_NONE,
		ReadOnly: true,
	}
	users := &policypb.Policy{
		Callers:  []policypb.Caller{policypb.Caller_CALLER_USER},
		Right:    policypb.Right_RIGHT_READ,
		Protocol: policypb.Protocol_PROTOCOL_NONE,
		ReadOnly: true,
	}
	return map[string]*policypb.Policy{
		"/grpc.health.v1.Health/Check": anonymous,
		"/grpc.health.v1.Health/Watch": anonymous,
		"/grpc.health.v1.Health/List":  anonymous,

		"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      users,
		"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": users,
	}
}

// Lookup returns the policy of a method, or nil if it has none and must not be
// served.
func (t *Table) Lookup(method string) *policypb.Policy { return t.methods[method] }

// Methods returns the names of all methods of the table, sorted.
func (t *Table) Methods() []string {
	return slices.Sorted(maps.Keys(t.methods))
}

// Check fails if the server has a method without a policy.
func (t *Table) Check(services map[string]grpc.ServiceInfo) error {
	var missing []string
	for service, info := range services {
		for _, method := range info.Methods {
			name := "/" + service + "/" + method.Name
			if t.Lookup(name) == nil {
				missing = append(missing, name)
			}
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return fmt.Errorf(
		"method %s has no policy: declare it in the proto file, or in package policy for a third-party service",
		strings.Join(missing, ", "))
}

// Admits reports whether a caller of that kind may call a method with this
// policy.
func Admits(p *policypb.Policy, caller policypb.Caller) bool {
	return slices.Contains(p.GetCallers(), caller) || Open(p)
}

// Open reports whether a method with this policy needs no credentials.
func Open(p *policypb.Policy) bool {
	return slices.Contains(p.GetCallers(), policypb.Caller_CALLER_ANONYMOUS)
}
