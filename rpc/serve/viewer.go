package serve

import (
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/rpc/call"
)

// hidden stands for what a viewer may not read.
const hidden = "***"

// forViewer returns an answer as its caller may see it. Viewers may read the records of deployments and instances, but
// parts of these records can give a secret away. All methods that return them are in package waypoint.deployment.
func forViewer(info *call.Info, answer any) any {
	if info.Caller != policypb.Caller_CALLER_USER || !strings.HasPrefix(info.Method, "/waypoint.deployment.") {
		return answer
	}
	if info.Scope.Holds(policypb.Right_RIGHT_READ_SECRETS) == nil {
		return answer
	}
	message := proto.Clone(answer.(proto.Message)) // The answer shares its rows with the state.
	_ = protorange.Range(message.ProtoReflect(), func(path protopath.Values) error {
		if part, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			hideSecrets(part.Interface())
		}
		return nil
	})
	return message
}

// hideSecrets hides the secrets in a message's own fields. It does not descend into nested messages.
func hideSecrets(message proto.Message) {
	switch m := message.(type) {
	case *deploymentpb.HealthCheck: // A check can hold a secret, as in "redis-cli -a $PASSWORD ping".
		m.Http = m.PublicPath()
		if len(m.GetCommand()) > 1 {
			m.Command = []string{m.Command[0], hidden}
		}
	case *deploymentpb.Instance:
		m.ChildConfig = hideHash(m.GetChildConfig())
		m.RestartWanted = hideHash(m.GetRestartWanted())
	case *deploymentpb.RestartGrant:
		m.Config = hideHash(m.GetConfig())
	}
}

// hideHash replaces the hash of an app's values, with which a viewer could test guesses. Clients only need
// to know whether a hash is set.
func hideHash(hash []byte) []byte {
	if len(hash) == 0 {
		return nil
	}
	return []byte(hidden)
}
