package released

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"waypoint/api/policypb"
	"waypoint/version"
)

// Without its mark, an addition would be sent to a server of the last release, which drops it in silence.
func TestAdditionsToTheAPINameTheirVersion(t *testing.T) {
	table := version.Releases()
	last, today := table[len(table)-2], table[len(table)-1]
	had := LastReader(t, root)

	for name, since := range marksOfAPI(had) {
		switch {
		case had[name] && since > last.API.Current:
			t.Errorf("%s has the mark %d, but release %s has it with version %d", name, since, last.Name, last.API.Current)
		case had[name]:
		case today.API.Current == last.API.Current:
			t.Errorf("%s is new: raise the api version of release %s in version/releases.go", name, today.Name)
		case since != today.API.Current:
			t.Errorf("%s is new and has the mark %d, want %d: see api/policypb", name, since, today.API.Current)
		}
	}
}

// marksOfAPI returns the marks of all methods of the api protocol, and of the fields and values in their messages, by
// name. It leaves out what only a new method or field leads to.
func marksOfAPI(had map[string]bool) map[string]uint32 {
	marks := map[string]uint32{}

	var visit func(protoreflect.MessageDescriptor)
	visit = func(message protoreflect.MessageDescriptor) {
		for _, field := range all(message.Fields()) {
			name := string(field.FullName())
			if _, isVisited := marks[name]; isVisited {
				return
			}
			marks[name], _ = proto.GetExtension(field.Options(), policypb.E_Since).(uint32)

			if had[name] && field.Message() != nil {
				visit(field.Message())
			}
			if had[name] && field.Enum() != nil {
				for _, value := range all(field.Enum().Values()) {
					since, _ := proto.GetExtension(value.Options(), policypb.E_ValueSince).(uint32)
					marks[string(field.Enum().FullName())+"."+string(value.Name())] = since
				}
			}
		}
	}

	for file := range protoregistry.GlobalFiles.RangeFiles {
		for _, service := range all(file.Services()) {
			for _, method := range all(service.Methods()) {
				policy, _ := proto.GetExtension(method.Options(), policypb.E_Policy).(*policypb.Policy)
				if policy.GetProtocol() != policypb.Protocol_PROTOCOL_API {
					continue
				}
				marks[string(method.FullName())] = policy.GetSince()
				if had[string(method.FullName())] {
					visit(method.Input())
					visit(method.Output())
				}
			}
		}
	}

	// Well-known types, such as Timestamp, are not ours to mark.
	for name := range marks {
		if !strings.HasPrefix(name, "waypoint.") {
			delete(marks, name)
		}
	}
	return marks
}
