package output

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Message writes a reply as indented JSON with lowerCamel names. It includes fields with default values, so that
// scripts can rely on them. It leaves out the fields whose full names are in hidden. The form is that of protojson,
// except that 64-bit numbers are numbers if a double can hold them, and that the output of programs is text.
func Message(w io.Writer, m proto.Message, hidden ...protoreflect.FullName) error {
	raw, err := (&encoder{hidden: hidden}).message(nil, m.ProtoReflect())
	if err != nil {
		return err
	}
	return writeIndented(w, raw)
}

// MessageLine writes a message of a stream as one line of JSON.
func MessageLine(w io.Writer, m proto.Message) error {
	raw, err := (&encoder{}).message(nil, m.ProtoReflect())
	if err != nil {
		return err
	}
	_, err = w.Write(append(raw, '\n'))
	return err
}

// Error writes an error as one line of JSON: {"error": ...}.
func Error(w io.Writer, m proto.Message) error {
	raw, err := (&encoder{}).message([]byte(`{"error":`), m.ProtoReflect())
	if err != nil {
		return err
	}
	_, err = w.Write(append(raw, "}\n"...))
	return err
}

// Value writes any Go value as indented JSON. A protobuf message in the value must be wrapped in the type JSON to be
// written as by Message.
func Value(w io.Writer, v any) error {
	var raw bytes.Buffer
	enc := json.NewEncoder(&raw)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("write JSON: %w", err)
	}
	return writeIndented(w, escapeJSON(raw.Bytes()))
}

// JSON wraps a protobuf message that is part of a Go value, for the function Value.
type JSON struct{ proto.Message }

// MarshalJSON returns the form that Message writes.
func (j JSON) MarshalJSON() ([]byte, error) {
	return (&encoder{}).message(nil, j.ProtoReflect())
}

func writeIndented(w io.Writer, raw []byte) error {
	var buf bytes.Buffer
	if err := json.Indent(&buf, bytes.TrimSpace(raw), "", "  "); err != nil {
		return fmt.Errorf("indent JSON: %w", err)
	}
	buf.WriteByte('\n')
	_, err := w.Write(buf.Bytes())
	return err
}

// escapeJSON escapes the characters in valid JSON that are unsafe for a terminal.
func escapeJSON(raw []byte) []byte {
	if !bytes.ContainsFunc(raw, func(r rune) bool { return r >= 0x7f && unsafeRune(r) }) {
		return raw
	}
	var out []byte
	for _, r := range string(raw) {
		if r >= 0x7f && unsafeRune(r) {
			out = fmt.Appendf(out, `\u%04x`, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	return out
}

// maxExact is the largest integer up to which a double holds every integer.
const maxExact = 1 << 53

// encoder writes protobuf messages as JSON.
type encoder struct {
	hidden []protoreflect.FullName
}

func (e *encoder) message(b []byte, m protoreflect.Message) ([]byte, error) {
	if m.Descriptor().FullName().Parent() == "google.protobuf" { // times and durations
		raw, err := protojson.Marshal(m.Interface())
		return append(b, raw...), err
	}
	b = append(b, '{')
	fields := m.Descriptor().Fields()
	first := true
	for i := range fields.Len() {
		field := fields.Get(i)
		unset := field.HasPresence() && !m.Has(field)
		if unset || slices.Contains(e.hidden, field.FullName()) {
			continue
		}
		if !first {
			b = append(b, ',')
		}
		first = false
		b = append(appendString(b, field.JSONName()), ':')
		var err error
		if b, err = e.field(b, field, m.Get(field)); err != nil {
			return nil, fmt.Errorf("write %s as JSON: %w", field.FullName(), err)
		}
	}
	return append(b, '}'), nil
}

func (e *encoder) field(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) ([]byte, error) {
	switch {
	case field.IsList():
		return e.list(b, field, v.List())
	case field.IsMap():
		return e.object(b, field, v.Map())
	}
	return e.single(b, field, v)
}

func (e *encoder) list(b []byte, field protoreflect.FieldDescriptor, list protoreflect.List) (_ []byte, err error) {
	b = append(b, '[')
	for i := range list.Len() {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = e.single(b, field, list.Get(i)); err != nil {
			return nil, err
		}
	}
	return append(b, ']'), nil
}

func (e *encoder) object(b []byte, field protoreflect.FieldDescriptor, entries protoreflect.Map) (_ []byte, err error) {
	var keys []protoreflect.MapKey
	entries.Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
		keys = append(keys, key)
		return true
	})
	slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return strings.Compare(a.String(), b.String()) })
	b = append(b, '{')
	for i, key := range keys {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendString(b, key.String()), ':')
		if b, err = e.single(b, field.MapValue(), entries.Get(key)); err != nil {
			return nil, err
		}
	}
	return append(b, '}'), nil
}

func (e *encoder) single(b []byte, field protoreflect.FieldDescriptor, v protoreflect.Value) ([]byte, error) {
	switch value := v.Interface().(type) {
	case protoreflect.Message:
		return e.message(b, value)
	case protoreflect.EnumNumber:
		if known := field.Enum().Values().ByNumber(value); known != nil {
			return appendString(b, string(known.Name())), nil
		}
		return strconv.AppendInt(b, int64(value), 10), nil
	case string:
		return appendString(b, value), nil
	case []byte:
		if field.FullName() == "waypoint.job.WatchResponse.output" {
			return appendString(b, string(value)), nil
		}
		return appendString(b, base64.StdEncoding.EncodeToString(value)), nil
	case int64:
		return appendInteger(b, strconv.FormatInt(value, 10), value <= maxExact && value >= -maxExact), nil
	case uint64:
		return appendInteger(b, strconv.FormatUint(value, 10), value <= maxExact), nil
	default: // bool, 32-bit and floating-point numbers
		raw, err := json.Marshal(value)
		return append(b, raw...), err
	}
}

// appendInteger appends a number, in quotes unless a double holds it exactly.
func appendInteger(b []byte, digits string, exact bool) []byte {
	if exact {
		return append(b, digits...)
	}
	return appendString(b, digits)
}

// appendString appends a JSON string. Bytes that are not UTF-8 become U+FFFD.
func appendString(b []byte, text string) []byte {
	b = append(b, '"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\t':
			b = append(b, `\t`...)
		case unsafeRune(r):
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return append(b, '"')
}
