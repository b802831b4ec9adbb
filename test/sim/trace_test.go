package sim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/commandpb"
)

// describe prints a command in one line, without the fields that say nothing about the course of a run.
type describe struct{ command *commandpb.Command }

func (d describe) String() string {
	m := d.command.ProtoReflect()
	kind := m.WhichOneof(kindOneof())
	return strings.Join(append([]string{string(kind.Name())}, describeFields(m.Get(kind).Message())...), " ")
}

func describeFields(m protoreflect.Message) (words []string) {
	dull := []protoreflect.Name{
		"fence", "part_of", "project", "token", "entrypoint_token", "lock_token", "lock_token_id", "storage", "placement",
		"record", "options", "store", "repository", "engine", "backups", "backup_keep", "plugin", "instances", "location",
		"taken_at", "started_at", "stage_at", "created_at", "build", "memory_available_bytes", "disk_free_bytes",
	}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		switch {
		case !m.Has(field) || field.IsMap() || field.Kind() == protoreflect.BytesKind || slices.Contains(dull, field.Name()):
		case field.Name() == "request" || field.Name() == "spec":
			words = append(words, describeFields(m.Get(field).Message())...)
		case field.IsList():
			list := m.Get(field).List()
			for i := range list.Len() {
				words = append(words, describeValue(field, list.Get(i)))
			}
		default:
			words = append(words, describeValue(field, m.Get(field)))
		}
	}
	return words
}

func describeValue(field protoreflect.FieldDescriptor, value protoreflect.Value) string {
	switch field.Kind() {
	case protoreflect.MessageKind:
		return fmt.Sprintf("%s{%s}", field.Name(), strings.Join(describeFields(value.Message()), " "))
	case protoreflect.EnumKind:
		return string(field.Enum().Values().ByNumber(value.Enum()).Name())
	}
	return fmt.Sprintf("%s=%v", field.Name(), value)
}

// formatTrace joins the lines of a trace, and shortens each ID to its last characters.
func formatTrace(lines []string) string {
	return regexp.MustCompile(`\b0[0-9A-Z]{21}([0-9A-Z]{4})\b`).ReplaceAllString(strings.Join(lines, "\n"), "$1")
}
