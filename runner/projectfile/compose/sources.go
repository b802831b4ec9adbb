package compose

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// maxSteps bounds one search through aliases and "extends", which may have cycles.
const maxSteps = 10_000

// source is a document in a Compose file.
type source struct {
	path string
	root *yaml.Node
}

// sources are the documents of all Compose files. They give the positions of attributes, which the merged project has
// lost. Later documents override earlier ones.
type sources []source

// add parses the documents of a file. An empty file gets one empty document, so that positions can name the file.
func (s *sources) add(path string, text []byte) error {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for documents := 0; ; documents++ {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			if documents == 0 {
				*s = append(*s, source{path, &document})
			}
			return nil
		}
		if err != nil {
			return err
		}
		for _, root := range document.Content {
			*s = append(*s, source{path, root})
		}
	}
}

func positionOf(path string, node *yaml.Node) Position { return Position{path, node.Line, node.Column} }

// noteUses records where a node of a file refers to variables.
func (in *input) noteUses(path string, node *yaml.Node) {
	for _, found := range referenceStart.FindAllStringSubmatch(node.Value, -1) {
		name := cmp.Or(found[1], found[2])
		if _, isKnown := in.uses[name]; !isKnown {
			in.uses[name] = positionOf(path, node)
		}
	}
	for _, inner := range node.Content {
		in.noteUses(path, inner)
	}
}

// firstUse returns the position of the first value that refers to a variable, or else that of the first file.
func (in *input) firstUse(variable string) Position {
	return cmp.Or(in.uses[variable], Position{File: in.files[0].path})
}

// match is the result of looking for an attribute by its path: the longest beginning of the path that some file has.
type match struct {
	at    Position
	value *yaml.Node
	depth int // how many names of the path were found
}

// find returns the position of the attribute with this path, or else that of the nearest attribute around it. The path
// names an item of a list by its index, by its key as in KEY=value, by "~" followed by a part of its text, or by "@"
// followed by the target of a mount.
func (s sources) find(path ...string) Position {
	steps := maxSteps
	return s.match(path, &steps).at
}

// match looks for a path in all documents, and in the services that a service extends. It counts down steps, and gives
// up when none are left.
func (s sources) match(path []string, steps *int) match {
	best := match{at: Position{File: s[0].path}}
	for _, file := range slices.Backward(s) {
		node := file.root
		for i, name := range path {
			var key *yaml.Node
			key, node = child(node, name, steps)
			if node == nil {
				break
			}
			if i >= best.depth {
				best = match{Position{file.path, key.Line, key.Column}, node, i + 1}
			}
		}
	}
	// If the service exists but lacks the attribute, the attribute may come from the service that it extends.
	lacksAttribute := best.depth >= 2 && best.depth < len(path) && path[0] == "services"
	if !lacksAttribute || path[2] == "extends" || *steps <= 0 {
		return best
	}
	service := path[1]
	base := s.match([]string{"services", service, "extends", "service"}, steps)
	if base.depth > 2 && base.value.Value != service {
		inherited := s.match(append([]string{"services", base.value.Value}, path[2:]...), steps)
		if inherited.depth > best.depth {
			return inherited
		}
	}
	return best
}

// child returns the key and the value of the attribute with this name in a node. For an item of a list, both results
// are the item. They are nil if the node has no such child.
func child(node *yaml.Node, name string, steps *int) (key, value *yaml.Node) {
	*steps--
	if *steps < 0 {
		return nil, nil
	}
	switch node.Kind {
	case yaml.AliasNode:
		return child(node.Alias, name, steps)
	case yaml.SequenceNode:
		part, byText := strings.CutPrefix(name, "~")
		target, byTarget := strings.CutPrefix(name, "@")
		for i, item := range node.Content {
			hasKey := item.Value == name || strings.HasPrefix(item.Value, name+"=")
			hasText := byText && containing(item, part) != nil
			if name == strconv.Itoa(i) || hasKey || hasText || (byTarget && hasTarget(item, target, steps)) {
				return item, item
			}
		}
	case yaml.MappingNode:
		var merged []*yaml.Node // the mappings that YAML's merge key "<<" includes
		for pair := range slices.Chunk(node.Content, 2) {
			switch {
			case pair[0].Value == name:
				return pair[0], pair[1]
			case pair[0].Value == "<<" && pair[1].Kind == yaml.SequenceNode:
				merged = pair[1].Content
			case pair[0].Value == "<<":
				merged = pair[1:]
			}
		}
		for _, other := range merged {
			key, value = child(other, name, steps)
			if value != nil {
				return key, value
			}
		}
	}
	return nil, nil
}

// search returns the position of the first value that contains one of the texts.
func (s sources) search(texts ...string) Position {
	for _, file := range s {
		for _, text := range texts {
			if node := containing(file.root, text); node != nil {
				return Position{file.path, node.Line, node.Column}
			}
		}
	}
	return Position{File: s[0].path}
}

func containing(node *yaml.Node, text string) *yaml.Node {
	if node.Kind == yaml.ScalarNode && strings.Contains(node.Value, text) {
		return node
	}
	for _, inner := range node.Content {
		if found := containing(inner, text); found != nil {
			return found
		}
	}
	return nil
}
