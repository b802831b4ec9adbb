package compose

import (
	"bytes"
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

// sources finds the positions of attributes, which the merged project has lost. Later ones override earlier ones.
type sources []source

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

// match is the longest part of a path that some file has.
type match struct {
	at    Position
	value *yaml.Node
	depth int
}

// find returns the position of an attribute, or of the nearest one around it. An item of a list is named by its index, its key, or by
// "~" and a part of its text.
func (s sources) find(path ...string) Position {
	steps := maxSteps
	return s.match(path, &steps).at
}

func (s sources) match(path []string, steps *int) match {
	best := match{at: Position{File: s[0].path}}
	for _, file := range slices.Backward(s) {
		node := file.root
		for i, name := range path {
			var key *yaml.Node
			if key, node = child(node, name, steps); node == nil {
				break
			}
			if i >= best.depth {
				best = match{Position{file.path, key.Line, key.Column}, node, i + 1}
			}
		}
	}
	if best.depth < 2 || best.depth == len(path) || path[0] != "services" || path[2] == "extends" || *steps <= 0 {
		return best
	}
	if base := s.match([]string{"services", path[1], "extends", "service"}, steps); base.depth > 2 && base.value.Value != path[1] {
		if inherited := s.match(append([]string{"services", base.value.Value}, path[2:]...), steps); inherited.depth > best.depth {
			return inherited
		}
	}
	return best
}

// child returns the key and the value of an attribute, or an item of a list as both. They are nil if there is none.
func child(node *yaml.Node, name string, steps *int) (key, value *yaml.Node) {
	if *steps--; *steps < 0 {
		return nil, nil
	}
	switch node.Kind {
	case yaml.AliasNode:
		return child(node.Alias, name, steps)
	case yaml.SequenceNode:
		part, byText := strings.CutPrefix(name, "~")
		for i, item := range node.Content {
			if name == strconv.Itoa(i) || name == item.Value || strings.HasPrefix(item.Value, name+"=") || byText && containing(item, part) != nil {
				return item, item
			}
		}
	case yaml.MappingNode:
		var merged []*yaml.Node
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
			if key, value = child(other, name, steps); value != nil {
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
