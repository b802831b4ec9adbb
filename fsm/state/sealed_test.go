package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
)

// fillSealed sets every field for a sealed value to another one, at any depth, and returns them.
func fillSealed(m protoreflect.Message, depth int) (values []string) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		value := []byte(fmt.Sprintf("%040d", i) + string(field.FullName()))
		sealed := strings.HasPrefix(string(field.Name()), "sealed")
		switch {
		case field.IsMap():
			if sealed {
				m.Mutable(field).Map().Set(protoreflect.ValueOfString("name").MapKey(), protoreflect.ValueOfBytes(value))
				values = append(values, string(value))
			}
		case field.IsList() && sealed:
			m.Mutable(field).List().Append(protoreflect.ValueOfBytes(value))
			values = append(values, string(value))
		case field.Kind() == protoreflect.BytesKind && sealed:
			m.Set(field, protoreflect.ValueOfBytes(value))
			values = append(values, string(value))
		case field.Kind() != protoreflect.MessageKind || depth == 0:
		case field.IsList():
			values = append(values, fillSealed(m.Mutable(field).List().AppendMutable().Message(), depth-1)...)
		default:
			values = append(values, fillSealed(m.Mutable(field).Message(), depth-1)...)
		}
	}
	return values
}

// A value that is overlooked could not be opened any more when the old root key is gone.
func TestEverySealedValueIsFound(t *testing.T) {
	found := 0
	for name, table := range newTables().byRow {
		row, err := table.decode(nil)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		want := fillSealed(row.ProtoReflect(), 3)
		var got []string
		eachSealed(row, func(aad, sealed []byte) []byte {
			if len(aad) == 0 {
				t.Errorf("%s: %s has no associated data", name, sealed)
			}
			got = append(got, string(sealed))
			return nil
		})
		slices.Sort(want)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s has the sealed values %q, eachSealed finds %q", name, want, got)
		}
		found += len(got)
	}
	if found < 8 {
		t.Errorf("only %d kinds of sealed values are known", found)
	}
}

func TestResealReplacesValuesInCopies(t *testing.T) {
	s := New()
	value := func(n int) []byte { return []byte(strings.Repeat(fmt.Sprint(n), sealedIDSize) + "content") }
	project := &projectpb.Project{Name: "p", Variables: []*projectpb.Variable{{Name: "a", Sealed: value(1)}, {Name: "b", Sealed: value(2)}}}
	job := &jobpb.Job{Id: "j", Spec: &jobpb.Spec{SealedVariables: map[string][]byte{"a": value(3)}}}
	before := proto.CloneOf(job)
	commit(s, func(w *WriteTx) {
		Put(w, project)
		Put(w, job)
		Put(w, &commandpb.Secret{Name: SwarmSecret, Sealed: value(4)})
	})
	commit(s, func(w *WriteTx) {
		w.Reseal(map[string][]byte{string(SealedID(value(2))): []byte("two"), string(SealedID(value(3))): []byte("three")})
	})
	got := map[string]string{}
	for aad, sealed := range s.Read().Sealed() {
		got[string(aad)] = string(sealed)
	}
	want := map[string]string{
		string(ProjectVariableAAD("p", "a")): string(value(1)), string(ProjectVariableAAD("p", "b")): "two",
		string(JobVariableAAD("j", "a")): "three", "swarm": string(value(4)),
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !proto.Equal(job, before) {
		t.Error("a row that readers may have was changed")
	}
}
