package audit

import (
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"waypoint/internal/shorten"
)

// maxText is how much text of messages a line has, in bytes. Names and ids are far shorter;
// commands can be longer.
const maxText = 4 << 10

// identifying reports whether fields with this name say what a call is about. No field with such
// a name may have the value of a secret.
func identifying(name protoreflect.Name) bool {
	switch name {
	case "project", "app", "apps", "workspace", "name", "id", "node", "kind", "role", "projects", "operation",
		"deployment", "deployment_id", "deployment_ids", "artifact_id", "instance_id", "job_id", "session_id",
		"variables", "delete_variables", "delete", "delete_source", "instances", "domain", "redirect", "off", "digest",
		"volume", "argv", "port", "force", "compromised", "cancel", "check", "delete_files", "workspaces":
		return true
	}
	return false
}

// namesPrincipal reports whether fields with this name say whom a call is about. Such fields are ignored in the
// nested messages of a request, where servers fill them in for each other.
func namesPrincipal(name protoreflect.Name) bool { return name == "subject" || name == "token_id" }

// object is what a call is about: the identifying fields of its messages.
type object struct {
	fields map[string]any
	left   int // bytes of text that it can still take
}

// objects returns what a request is about. Most requests are about one object. A request with a list of changes has an
// object for each change.
func objects(request protoreflect.Message) []*object {
	common := &object{fields: map[string]any{}, left: maxText}
	var changes protoreflect.List
	request.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case namesPrincipal(field.Name()):
			common.set(field, value)
		case field.Name() == "changes" && field.IsList() && field.Message() != nil:
			changes = value.List()
		}
		return true
	})
	common.add(request, false)
	if changes == nil || changes.Len() == 0 {
		return []*object{common}
	}
	list := make([]*object, changes.Len())
	for i := range list {
		list[i] = &object{fields: maps.Clone(common.fields), left: common.left}
		list[i].add(changes.Get(i).Message(), false)
	}
	return list
}

// add adds the identifying fields of a message that the object does not have yet, and then those of its nested
// messages. It does not descend into lists.
func (o *object) add(m protoreflect.Message, answer bool) {
	var inner []protoreflect.Message
	m.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap():
			if identifying(field.Name()) || (answer && namesPrincipal(field.Name())) {
				o.set(field, value)
			}
		case field.Message().FullName() == "waypoint.actor.Actor":
			// An actor says who made a record, not what the call is about.
		case !field.IsList():
			inner = append(inner, value.Message())
		}
		return true
	})
	for _, m := range inner {
		o.add(m, answer)
	}
}

// set records a field, unless the object has one of that name already. Of a map it records only the keys.
func (o *object) set(field protoreflect.FieldDescriptor, value protoreflect.Value) {
	name := string(field.Name())
	if _, known := o.fields[name]; known {
		return
	}
	var list []string
	switch {
	case field.IsMap():
		value.Map().Range(func(key protoreflect.MapKey, _ protoreflect.Value) bool {
			list = append(list, key.String())
			return true
		})
		slices.Sort(list)
		o.fields[name] = o.cut(list)
	case field.IsList():
		for i := range value.List().Len() {
			list = append(list, value.List().Get(i).String())
		}
		o.fields[name] = o.cut(list)
	case field.Kind() == protoreflect.StringKind:
		o.fields[name] = o.cut([]string{value.String()})[0]
	case field.Kind() == protoreflect.EnumKind:
		o.fields[name] = enumWord(field.Enum(), value.Enum())
	case field.Kind() != protoreflect.BytesKind:
		o.fields[name] = value.Interface() // a number or a bool
	}
}

// cut returns as much of the texts as there is room for, with an ellipsis if that is not all.
func (o *object) cut(texts []string) []string {
	for i, text := range texts {
		if len(text) > o.left {
			texts[i] = shorten.Prefix(text, o.left) + "…"
			o.left = 0
			return texts[:i+1]
		}
		o.left -= min(len(text)+1, o.left) // one for the space between them
	}
	return texts
}

// word returns the value of an enum as a word: "user" for CALLER_USER.
func word(e protoreflect.Enum) string { return enumWord(e.Descriptor(), e.Number()) }

func enumWord(enum protoreflect.EnumDescriptor, number protoreflect.EnumNumber) string {
	value := enum.Values().ByNumber(number)
	if value == nil {
		return "unknown"
	}
	prefix := strings.TrimSuffix(string(enum.Values().Get(0).Name()), "UNSPECIFIED")
	return strings.ToLower(strings.TrimPrefix(string(value.Name()), prefix))
}
