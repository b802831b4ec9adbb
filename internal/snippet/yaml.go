package snippet

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"waypoint/errs"
	"waypoint/internal/yamlsize"
)

// document inserts text into a YAML file. Encoding its syntax tree again would lose blank lines, and move comments.
type document struct {
	*File
	root *yaml.Node
	data map[string]any // the content, with aliases and merges resolved
}

// addition is an entry of a mapping or an item of a list, in block style. The keys of its path need not exist.
type addition struct {
	text string
	path []string
}

func (d *document) parse() error {
	// The parser counts these characters as line breaks, so its positions would not be those of the text.
	if strings.ContainsAny(d.Text, "\r\u0085\u2028\u2029\ufeff") {
		return errs.New(errs.Invalid, "the file has unusual line breaks or a byte order mark: remove them first")
	}
	var file yaml.Node
	d.data = nil
	err := yaml.Unmarshal([]byte(d.Text), &file)
	if err == nil && len(file.Content) > 0 {
		d.root = file.Content[0]
		if excess := yamlsize.Check(d.root); excess != nil {
			return errMistake(fmt.Errorf("line %d: %s", excess.Node.Line, excess.Message))
		}
		err = d.root.Decode(&d.data)
	}
	if err != nil {
		return errMistake(err)
	}
	return nil
}

// value returns the value at a path, or nil.
func (d *document) value(path ...string) any {
	var value any = d.data
	for _, key := range path {
		entries, _ := value.(map[string]any)
		value = entries[key]
	}
	return value
}

func (d *document) addAll(all ...addition) error {
	for _, a := range all {
		if !d.add(a) || d.parse() != nil {
			return errs.New(errs.Conflict, "%s is shared through an anchor, or has an unusual form, so edit the file "+
				"by hand. It needs: %s", strings.Join(a.path, "."), strings.Join(strings.Fields(a.text), " "))
		}
	}
	return nil
}

// add reports false if it cannot insert the text without changing something else.
func (d *document) add(a addition) bool {
	var key *yaml.Node
	node, depth := d.root, 0
	for depth < len(a.path) && node.Kind == yaml.MappingNode && node.Anchor == "" {
		at := indexOfKey(node, a.path[depth])
		if at < 0 {
			break
		}
		key, node = node.Content[at], node.Content[at+1]
		depth++
	}
	isInherited := depth < len(a.path) && d.value(a.path[:depth+1]...) != nil
	if isInherited || node.Anchor != "" {
		return false
	}
	text := a.text
	for _, missing := range slices.Backward(a.path[depth:]) {
		text = missing + ":\n" + indent(text, 2)
	}
	wanted := yaml.MappingNode
	if strings.HasPrefix(text, "- ") {
		wanted = yaml.SequenceNode
	}
	switch {
	case key != nil && node.Kind == yaml.ScalarNode && node.Tag == "!!null" && node.Value == "":
		d.insert(d.offsetOf(key.Line+1), indent(text, key.Column+1)+"\n")
	case node.Kind != wanted:
		return false
	case node.Style&yaml.FlowStyle != 0:
		return d.addInBrackets(node, text)
	default:
		d.insert(d.offsetOf(d.lastLine(node)+1), indent(text, node.Column-1)+"\n")
	}
	return true
}

// addInBrackets puts the text first in a collection in flow style. JSON is valid there.
func (d *document) addInBrackets(node *yaml.Node, text string) bool {
	var value any
	if yaml.Unmarshal([]byte(text), &value) != nil {
		return false
	}
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	start := d.offsetOf(node.Line)
	rest := []rune(d.Text[start:])
	if encoder.Encode(value) != nil || node.Column > len(rest) || !strings.ContainsRune("[{", rest[node.Column-1]) {
		return false
	}
	inner := encoded.String()[1 : encoded.Len()-len("}\n")]
	if len(node.Content) > 0 {
		inner += ", "
	}
	d.insert(start+len(string(rest[:node.Column])), inner)
	return true
}

// lastLine returns the number of the line on which a collection in block style ends.
func (d *document) lastLine(node *yaml.Node) int {
	isMapping := node.Kind == yaml.MappingNode
	last := node.Content[len(node.Content)-1].Line
	if isMapping {
		last = node.Content[len(node.Content)-2].Line
	}
	number := last
	for line := range strings.Lines(d.Text[d.offsetOf(last+1):]) {
		number++
		text := strings.TrimSpace(line)
		column := len(line) - len(strings.TrimLeft(line, " ")) + 1
		// A list may begin in the column of its key, and so may a closing bracket.
		continuesValue := strings.HasPrefix(text, "- ") || strings.HasPrefix(text, "]") || strings.HasPrefix(text, "}")
		switch {
		case text == "":
		case column > node.Column, column == node.Column && continuesValue:
			last = number
		case !strings.HasPrefix(text, "#"):
			return last
		}
	}
	return last
}

// offsetOf returns the offset at which a line begins, or the length of the text if it has no such line.
func (d *document) offsetOf(number int) (offset int) {
	for line := range strings.Lines(d.Text) {
		number--
		if number == 0 {
			break
		}
		offset += len(line)
	}
	return offset
}

// indexOfKey returns the index of a key in the content of a mapping, or -1.
func indexOfKey(mapping *yaml.Node, key string) int {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func indent(text string, spaces int) string {
	prefix := strings.Repeat(" ", spaces)
	return prefix + strings.ReplaceAll(text, "\n", "\n"+prefix)
}
