// Package yamlsize limits the size of Compose files that may come from anybody. Decoding takes more time and memory
// than the text suggests: it copies what aliases refer to, and compares the keys of a mapping with each other. So
// callers parse a file into nodes, measure those, and only then decode them.
//
// It must not decode anything itself.
package yamlsize

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"
)

// docs/reference/limits.md states the main limits.
const (
	// MaxEntries is the limit for one mapping or list.
	MaxEntries = 2000
	// MaxValues is the limit for all files, with the copies that aliases stand for.
	MaxValues = 100_000

	maxAliases = 5000      // in all files
	maxPath    = 1024      // bytes of the path of a value, such as services.web.image
	maxText    = 4 << 20   // bytes of all values
	maxPasses  = 1000      // see Extent.Passes
	maxVisits  = 2_000_000 // values times passes
)

// Extent is the size of some YAML, in which aliases count as what they stand for.
type Extent struct {
	Values int
	// Passes counts what makes Docker Compose go over all values once more: each document, "extends", included file,
	// "!reset" and "!override".
	Passes int

	bytes int
	path  int // the length of the longest path to a value
}

func (s *Extent) add(other Extent) {
	s.Values += other.Values
	s.Passes += other.Passes
	s.bytes += other.bytes
	s.path = max(s.path, other.path)
}

// excess returns the message about a limit that the extent is beyond, or "".
func (s Extent) excess() string {
	switch {
	case s.path > maxPath:
		return fmt.Sprintf("this is nested too deeply: the keys that lead to a value may have %d bytes", maxPath)
	case s.Values > MaxValues:
		return fmt.Sprintf("the files have more than %d keys and values, counting what aliases stand for, "+
			"each $ and each port of a range: split the project", MaxValues)
	case s.bytes > maxText:
		return fmt.Sprintf("the values have more than %d MiB, counting what aliases stand for: "+
			"move large texts to files", maxText>>20)
	case s.Passes > maxPasses || s.Passes*s.Values > maxVisits:
		return fmt.Sprintf("documents, includes, extends, !reset and !override are used %d times, "+
			"which is too often for files with %d keys and values: use anchors, or split the project",
			s.Passes, s.Values)
	}
	return ""
}

// Excess says at which node a document is refused, and why.
type Excess struct {
	Node    *yaml.Node
	Message string
}

// Meter adds up the files of one project. The zero value is ready to use.
type Meter struct {
	total   Extent
	aliases int
	// anchors has the sizes of the anchors that are complete.
	anchors map[*yaml.Node]Extent
}

// Add counts what a value stands for besides its text. It returns the message about a limit that is passed, or "".
func (m *Meter) Add(more Extent) string {
	m.total.add(more)
	return m.total.excess()
}

// AddDocument counts a document. It returns nil if that stays within the limits.
func (m *Meter) AddDocument(root *yaml.Node) *Excess {
	if m.anchors == nil {
		m.anchors = map[*yaml.Node]Extent{}
	}
	measured, excess := m.measure(root)
	if excess != nil {
		return excess
	}

	measured.Passes++
	if message := m.Add(measured); message != "" {
		return &Excess{root, message}
	}
	return nil
}

func (m *Meter) measure(node *yaml.Node) (Extent, *Excess) {
	if node.Kind == yaml.AliasNode {
		return m.measureAlias(node)
	}

	total := Extent{Values: 1, bytes: len(node.Value)}
	if node.Tag == "!reset" || node.Tag == "!override" {
		total.Passes++
	}
	perEntry := 1
	if node.Kind == yaml.MappingNode {
		perEntry = 2
	}

	for i, inner := range node.Content {
		if i == MaxEntries*perEntry {
			return Extent{}, &Excess{inner, fmt.Sprintf("a mapping or a list may have at most %d entries", MaxEntries)}
		}
		measured, excess := m.measure(inner)
		if excess != nil {
			return Extent{}, excess
		}
		measured.path++
		if isValueOfKey := i%perEntry == 1; isValueOfKey {
			key := node.Content[i-1].Value
			measured.path += len(key)
			if key == "extends" {
				measured.Passes++
			}
		}
		total.add(measured)
		if message := total.excess(); message != "" {
			return Extent{}, &Excess{inner, message}
		}
	}

	if node.Anchor != "" {
		m.anchors[node] = total
	}
	return total, nil
}

func (m *Meter) measureAlias(node *yaml.Node) (Extent, *Excess) {
	m.aliases++
	measured, isComplete := m.anchors[node.Alias]
	switch {
	case !isComplete:
		return Extent{}, &Excess{node, "the alias *" + node.Value + " is inside its own anchor: move it out"}
	case m.aliases > maxAliases:
		return Extent{}, &Excess{node, fmt.Sprintf("the files have more than %d aliases: split the project", maxAliases)}
	}
	return measured, nil
}

// CheckKeys refuses a mapping with keys that a decoder would take for the same. The decoder would keep an error for each
// pair of them, which is two million for one mapping. It does not look at the mappings inside.
func CheckKeys(mapping *yaml.Node) *Excess {
	lines := map[string]int{}
	for pair := range slices.Chunk(mapping.Content, 2) {
		key := pair[0]
		first, isRepeated := lines[key.Value]
		switch {
		case key.Kind == yaml.MappingNode || key.Kind == yaml.SequenceNode:
			return &Excess{key, "a key cannot be a mapping or a list: put a value that begins with { or [ in quotes"}
		case isRepeated && key.Value == "<<":
			return &Excess{key, fmt.Sprintf(`"<<" is already in line %d: write "<<: [*one, *other]" once`, first)}
		case isRepeated:
			return &Excess{key, fmt.Sprintf("the key %q is already in line %d: merge the two, or remove one", key.Value, first)}
		}
		lines[key.Value] = key.Line
	}
	return nil
}

// Check returns nil if a single document can safely be decoded.
func Check(root *yaml.Node) *Excess {
	if excess := new(Meter).AddDocument(root); excess != nil {
		return excess
	}
	return checkAllKeys(root)
}

func checkAllKeys(node *yaml.Node) *Excess {
	if node.Kind == yaml.MappingNode {
		if excess := CheckKeys(node); excess != nil {
			return excess
		}
	}
	for _, inner := range node.Content {
		if excess := checkAllKeys(inner); excess != nil {
			return excess
		}
	}
	return nil
}
