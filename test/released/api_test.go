package released

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	_ "waypoint/agent" // uses all messages and services
)

// Clients, nodes, logs and snapshots of a release have its messages, and JSON output has their fields.
func TestReleasedMessagesAndServicesAreKept(t *testing.T) {
	var today []string
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if !strings.HasPrefix(file.Path(), "api/") {
			continue
		}
		today = append(today, describeTypes(file.Messages(), file.Enums())...)
		for _, service := range all(file.Services()) {
			for _, m := range all(service.Methods()) {
				stream := map[bool]string{true: "stream "}
				today = append(today, fmt.Sprintf("%s(%s%s) %s%s",
					m.FullName(), stream[m.IsStreamingClient()], m.Input().FullName(), stream[m.IsStreamingServer()], m.Output().FullName()))
			}
		}
	}
	Hold(t, root, "api.txt", today)
}

// describeTypes returns a line for each field and each value of an enum, with what both sides of
// a connection, and readers of JSON, must agree on.
func describeTypes(messages protoreflect.MessageDescriptors, enums protoreflect.EnumDescriptors) (lines []string) {
	for _, message := range all(messages) {
		for _, f := range all(message.Fields()) {
			typ := f.Kind().String()
			if f.Message() != nil {
				typ = string(f.Message().FullName())
			} else if f.Enum() != nil {
				typ = string(f.Enum().FullName())
			}
			if f.HasPresence() || f.Cardinality() == protoreflect.Repeated {
				typ = f.Cardinality().String() + " " + typ
			}
			lines = append(lines, fmt.Sprintf("%s = %d %s %q", f.FullName(), f.Number(), typ, f.JSONName()))
		}
		lines = append(lines, describeTypes(message.Messages(), message.Enums())...)
	}
	for _, enum := range all(enums) {
		for _, value := range all(enum.Values()) {
			lines = append(lines, fmt.Sprintf("%s.%s = %d", enum.FullName(), value.Name(), value.Number()))
		}
	}
	return lines
}

// all returns the descriptors of a list.
func all[D any](list interface {
	Len() int
	Get(int) D
}) []D {
	descriptors := make([]D, list.Len())
	for i := range descriptors {
		descriptors[i] = list.Get(i)
	}
	return descriptors
}
