// Package limit checks how long the fields of requests are. The limits are options in the .proto
// files, see package waypoint.policy. It must not know which messages there are, or who sends them.
package limit

import (
	"math"
	"strconv"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/api/policypb"
	"waypoint/errs"
)

// Checker checks messages. It reads the options of each type once. Types that contain themselves
// are not supported.
type Checker struct {
	plans sync.Map // *plan by protoreflect.MessageDescriptor
}

// plan lists what must be checked in the messages of one type.
type plan struct {
	fields []field
	// safeSize is the encoded size, in bytes, up to which a message cannot exceed any limit and needs no check.
	safeSize int
}

// field is a field that has a limit, or that holds messages whose fields have limits. A limit of 0 means none.
type field struct {
	protoreflect.FieldDescriptor
	items   int   // limit on the number of values in a list or map
	length  int   // limit on the length of a string or bytes value, also inside a list or map
	key     int   // limit on the length of a map's keys, if they are strings
	isBytes bool  // whether the values are bytes and not strings
	inner   *plan // the plan for values that are messages; nil if they need no check

	safeSize      int // plan.safeSize, for the limits of this field
	safeValueSize int // like safeSize, but without the limits on items and keys
}

// Check returns an error of KIND_EXHAUSTED if a field of the message, whose encoding has size bytes, is
// too long.
func (c *Checker) Check(message proto.Message, size int) error {
	m := message.ProtoReflect()
	p := c.plan(m.Descriptor())
	if found := p.check(m, size); found != nil {
		return errs.New(errs.Exhausted,
			"%s has %d %s and may have at most %d", found.path, found.size, found.unit, found.limit)
	}
	return nil
}

func (c *Checker) plan(message protoreflect.MessageDescriptor) *plan {
	if known, ok := c.plans.Load(message); ok {
		return known.(*plan)
	}
	p := &plan{safeSize: math.MaxInt}
	for i := range message.Fields().Len() {
		f := c.field(message.Fields().Get(i))
		if f.safeSize < math.MaxInt { // The field has a limit.
			p.fields = append(p.fields, f)
			p.safeSize = min(p.safeSize, f.safeSize)
		}
	}
	c.plans.Store(message, p)
	return p
}

func (c *Checker) field(d protoreflect.FieldDescriptor) field {
	f := field{FieldDescriptor: d, safeValueSize: math.MaxInt}
	f.items, f.length, f.key = limitsOf(d)
	value := d
	if d.IsMap() {
		value = d.MapValue()
	}
	f.isBytes = value.Kind() == protoreflect.BytesKind
	if f.length > 0 {
		f.safeValueSize = f.length
	}
	if value.Message() != nil {
		if inner := c.plan(value.Message()); len(inner.fields) > 0 {
			f.inner = inner
			f.safeValueSize = inner.safeSize
		}
	}
	f.safeSize = f.safeValueSize
	for _, limit := range []int{f.items, f.key} {
		if limit > 0 {
			f.safeSize = min(f.safeSize, limit) // Each item of a list or map takes at least one byte.
		}
	}
	return f
}

// Missing lists the fields of a message, and of the messages in it, that need a limit and have none.
func Missing(message protoreflect.MessageDescriptor) []protoreflect.FullName {
	var list []protoreflect.FullName
	seen := map[protoreflect.FullName]bool{}
	var add func(protoreflect.MessageDescriptor)
	add = func(m protoreflect.MessageDescriptor) {
		if seen[m.FullName()] {
			return
		}
		seen[m.FullName()] = true
		for i := range m.Fields().Len() {
			f := m.Fields().Get(i)
			items, length, key := limitsOf(f)
			value := f
			if f.IsMap() {
				value = f.MapValue()
			}
			lacksItems := items == 0 && f.Cardinality() == protoreflect.Repeated
			lacksLength := length == 0 && hasLength(value)
			lacksKey := key == 0 && f.IsMap() && hasLength(f.MapKey())
			if lacksItems || lacksLength || lacksKey {
				list = append(list, f.FullName())
			}
			if value.Message() != nil {
				add(value.Message())
			}
		}
	}
	add(message)
	return list
}

func hasLength(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
}

// limitsOf returns the limits of a field: the number of values of a list or map, the length of strings and
// bytes in it, and that of a map's keys. What does not apply, or has no limit, is 0.
func limitsOf(f protoreflect.FieldDescriptor) (items, length, key int) {
	value := f
	if f.IsMap() {
		value = f.MapValue()
		key = textLimit(f, f.MapKey())
	}
	if f.Cardinality() == protoreflect.Repeated {
		items = option(f.Options(), policypb.E_Items)
	}
	if hasLength(value) {
		length = option(f.Options(), policypb.E_Length)
	}
	if length == 0 {
		length = textLimit(f, value)
	}
	return items, length, key
}

// textLimit returns the default limit for strings in the .proto file of f, or 0 if value is not a string.
func textLimit(f, value protoreflect.FieldDescriptor) int {
	if value.Kind() != protoreflect.StringKind {
		return 0
	}
	return option(f.ParentFile().Options(), policypb.E_Text)
}

func option(options proto.Message, extension protoreflect.ExtensionType) int {
	value, _ := proto.GetExtension(options, extension).(uint32)
	return int(value)
}

// excess is a field that is too long.
type excess struct {
	path        string // such as "changes[PORT].value"; each enclosing field prepends its own name
	size, limit int
	unit        string
}

// check looks for a field that is too long in a message that has at most size bytes.
func (p *plan) check(m protoreflect.Message, size int) *excess {
	if size <= p.safeSize {
		return nil
	}
	for i := range p.fields {
		f := &p.fields[i]
		if size <= f.safeSize {
			continue
		}
		if f.inner != nil && !m.Has(f.FieldDescriptor) {
			continue
		}
		if found := f.check(m.Get(f.FieldDescriptor), size); found != nil {
			found.path = string(f.Name()) + found.path
			return found
		}
	}
	return nil
}

func (f *field) check(value protoreflect.Value, size int) *excess {
	switch {
	case f.IsMap():
		return f.checkMap(value.Map(), size)
	case f.IsList():
		return f.checkList(value.List(), size)
	}
	return f.checkValue(value, size)
}

func (f *field) checkList(list protoreflect.List, size int) *excess {
	if list.Len() > f.items && f.items > 0 {
		return &excess{size: list.Len(), limit: f.items, unit: "values"}
	}
	if size <= f.safeValueSize {
		return nil
	}
	for i := range list.Len() {
		if found := f.checkValue(list.Get(i), size); found != nil {
			found.path = "[" + f.label(list.Get(i), i) + "]" + found.path
			return found
		}
	}
	return nil
}

func (f *field) checkMap(values protoreflect.Map, size int) (found *excess) {
	if values.Len() > f.items && f.items > 0 {
		return &excess{size: values.Len(), limit: f.items, unit: "values"}
	}
	values.Range(func(key protoreflect.MapKey, value protoreflect.Value) bool {
		name := key.String()
		if f.key > 0 && len(name) > f.key {
			found = &excess{size: len(name), limit: f.key, unit: "bytes in a key"}
			return false
		}
		found = f.checkValue(value, size)
		if found != nil {
			found.path = "[" + name + "]" + found.path
		}
		return found == nil
	})
	return found
}

// checkValue checks a single value, which is neither a list nor a map.
func (f *field) checkValue(value protoreflect.Value, size int) *excess {
	length := 0
	switch {
	case f.inner != nil:
		found := f.inner.check(value.Message(), size)
		if found != nil {
			found.path = "." + found.path
		}
		return found
	case f.length == 0:
		return nil
	case f.isBytes:
		length = len(value.Bytes())
	default:
		length = len(value.String())
	}
	if length <= f.length {
		return nil
	}
	return &excess{size: length, limit: f.length, unit: "bytes"}
}

// maxLabel bounds the names that errors repeat, in bytes.
const maxLabel = 64

// label names an item of a list in an error: by its name if it is a message that has one, or else by its index.
func (f *field) label(value protoreflect.Value, index int) string {
	if f.inner != nil {
		name := f.Message().Fields().ByName("name")
		if name != nil && name.Kind() == protoreflect.StringKind {
			if text := value.Message().Get(name).String(); text != "" && len(text) <= maxLabel {
				return text
			}
		}
	}
	return strconv.Itoa(index)
}
