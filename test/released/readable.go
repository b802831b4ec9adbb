package released

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/policypb"
	"waypoint/version"
)

// Reader has the full names of the methods, fields and values that the last release knows.
type Reader map[string]bool

// LastReader reads the last release's api.txt. Root is the path of the module.
func LastReader(t testing.TB, root string) Reader {
	t.Helper()
	list := read(t, filepath.Join(root, "test", "released", "testdata", version.Build().GetPrevious(), "api.txt"))

	names := Reader{}
	for line := range strings.SplitSeq(list, "\n") {
		names[line[:strings.IndexAny(line, " (")]] = true
	}
	return names
}

// Check returns an error if a command or a row has something that the last release would not understand. That release
// skips unknown fields, which is right only for those with the mark "ignorable".
func (r Reader) Check(m proto.Message) error {
	for field, value := range m.ProtoReflect().Range {
		isIgnorable, _ := proto.GetExtension(field.Options(), policypb.E_Ignorable).(bool)
		switch isKnown := r[string(field.FullName())]; {
		case !strings.HasPrefix(string(field.FullName()), "waypoint."): // Well-known types do not change.
		case isKnown:
			if err := r.checkContents(field, value); err != nil {
				return err
			}
		case !isIgnorable:
			return fmt.Errorf("the last release does not know %s: write it only once the upgrade is finalized", field.FullName())
		}
	}
	return nil
}

func (r Reader) checkContents(field protoreflect.FieldDescriptor, value protoreflect.Value) error {
	elements := []protoreflect.Value{value}
	switch {
	case field.IsMap():
		field, elements = field.MapValue(), nil
		for _, element := range value.Map().Range {
			elements = append(elements, element)
		}
	case field.IsList():
		elements = nil
		for i := range value.List().Len() {
			elements = append(elements, value.List().Get(i))
		}
	}

	for _, element := range elements {
		switch field.Kind() {
		case protoreflect.MessageKind:
			if err := r.Check(element.Message().Interface()); err != nil {
				return err
			}
		case protoreflect.EnumKind:
			name := fmt.Sprint(field.Enum().FullName(), ".", field.Enum().Values().ByNumber(element.Enum()).Name())
			if !r[name] {
				return fmt.Errorf("the last release does not know the value %s: write it only once the upgrade is finalized", name)
			}
		}
	}
	return nil
}
