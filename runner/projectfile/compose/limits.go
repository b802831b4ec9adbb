package compose

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"waypoint/internal/envfile"
)

// The time that the library takes grows faster than the files: it copies what aliases, "extends" and "include" refer
// to, and compares the keys of a mapping with each other. These limits are checked before it does such work.
// docs/reference/limits.md states the main ones.
const (
	maxServices = 256       // as many apps as one call can register
	maxDisabled = 512       // services whose profiles are not selected; their networks are compared with all others
	maxEntries  = 2000      // in one mapping or list
	maxAliases  = 5000      // in all files
	maxPath     = 1024      // bytes of the path of a value, such as services.web.image
	maxValues   = 100_000   // in all files, with the copies that aliases stand for, each "$" and each port of a range
	maxText     = 4 << 20   // bytes of those values
	maxPasses   = 1000      // see extent.passes
	maxVisits   = 2_000_000 // values times passes
	maxEnvBytes = 8 << 20   // of all .env files, each time that they are read
)

// extent is the size of some YAML, in which aliases count as what they stand for.
type extent struct {
	values, bytes int
	// passes counts what makes the library go over all values once more: each document, "extends", included file,
	// "!reset" and "!override".
	passes int
	// path is the length of the longest path to a value.
	path int
}

func (s *extent) add(other extent) {
	s.values += other.values
	s.bytes += other.bytes
	s.passes += other.passes
	s.path = max(s.path, other.path)
}

// excess returns the message about a limit that the extent is beyond, or "".
func (s extent) excess() string {
	switch {
	case s.path > maxPath:
		return fmt.Sprintf("this is nested too deeply: the keys that lead to a value may have %d bytes", maxPath)
	case s.values > maxValues:
		return fmt.Sprintf("the files have more than %d keys and values, counting what aliases stand for, "+
			"each $ and each port of a range: split the project", maxValues)
	case s.bytes > maxText:
		return fmt.Sprintf("the values have more than %d MiB, counting what aliases stand for: "+
			"move large texts to files", maxText>>20)
	case s.passes > maxPasses || s.passes*s.values > maxVisits:
		return fmt.Sprintf("documents, includes, extends, !reset and !override are used %d times, "+
			"which is too often for files with %d keys and values: use anchors, or split the project",
			s.passes, s.values)
	}
	return ""
}

// usage is what the files that were read so far have used of the limits.
type usage struct {
	total     extent
	aliases   int
	envBytes  int
	expansion envfile.Expansion
	// services has the services of all files by their names, which different files can share.
	services map[string]*lineage
	// refusal is about the value whose references have passed a limit.
	refusal *Problem
}

// lineage is what the services of one name have by themselves, and the names of those that they extend.
type lineage struct {
	values int
	bases  []string
}

// measurer measures one file.
type measurer struct {
	*usage
	file string
	// anchors has the sizes of the anchors that are complete.
	anchors map[*yaml.Node]extent
}

// addFile counts the documents of a file. The error is a *Problem.
func (u *usage) addFile(path string, documents sources) error {
	m := &measurer{usage: u, file: path, anchors: map[*yaml.Node]extent{}}
	for _, document := range documents {
		measured, err := m.measure(document.root)
		if err != nil {
			return err
		}
		measured.passes++
		u.total.add(measured)
		if message := u.total.excess(); message != "" {
			return &Problem{Position: positionOf(path, document.root), Message: message}
		}
		u.addServices(document.root)
	}
	if u.inherited() > maxValues {
		message := fmt.Sprintf("extends copies more than %d keys and values: split the project", maxValues)
		return &Problem{Position: documents.find("services"), Message: message}
	}
	return nil
}

// addServices records the services of a document that has been measured.
func (u *usage) addServices(root *yaml.Node) {
	steps := maxValues
	_, services := child(root, "services", &steps)
	if services != nil && services.Kind == yaml.AliasNode {
		services = services.Alias
	}
	if services == nil || services.Kind != yaml.MappingNode {
		return
	}
	if u.services == nil {
		u.services = map[string]*lineage{}
	}
	for pair := range slices.Chunk(services.Content, 2) {
		l := cmp.Or(u.services[pair[0].Value], &lineage{})
		u.services[pair[0].Value] = l
		l.values += valuesIn(pair[1])
		if _, extends := child(pair[1], "extends", &steps); extends != nil {
			_, service := child(extends, "service", &steps)
			l.bases = append(l.bases, cmp.Or(service, extends).Value)
		}
	}
}

func valuesIn(node *yaml.Node) int {
	if node.Kind == yaml.AliasNode {
		return valuesIn(node.Alias)
	}
	values := 1
	for _, inner := range node.Content {
		values += valuesIn(inner)
	}
	return values
}

// inherited returns how many values the services get through "extends", as far as their bases are known by name.
func (u *usage) inherited() (total int) {
	merged := map[string]int{}
	var valuesOf func(name string) int
	valuesOf = func(name string) int {
		l := u.services[name]
		if _, isKnown := merged[name]; isKnown || l == nil {
			return merged[name]
		}
		merged[name] = l.values // This also ends a cycle.
		largest := 0
		for _, base := range l.bases {
			largest = max(largest, valuesOf(base))
		}
		merged[name] += largest
		return merged[name]
	}
	for _, name := range slices.Sorted(maps.Keys(u.services)) {
		total += valuesOf(name) - u.services[name].values
	}
	return total
}

func (m *measurer) measure(node *yaml.Node) (extent, error) {
	refuse := func(at *yaml.Node, message string) (extent, error) {
		return extent{}, &Problem{Position: positionOf(m.file, at), Message: message}
	}
	if node.Kind == yaml.AliasNode {
		m.aliases++
		measured, isComplete := m.anchors[node.Alias]
		switch {
		case !isComplete:
			return refuse(node, "the alias *"+node.Value+" is inside its own anchor: move it out")
		case m.aliases > maxAliases:
			return refuse(node, fmt.Sprintf("the files have more than %d aliases: split the project", maxAliases))
		}
		return measured, nil
	}
	total := extent{values: 1, bytes: len(node.Value)}
	if node.Tag == "!reset" || node.Tag == "!override" {
		total.passes++
	}
	perEntry := 1
	if node.Kind == yaml.MappingNode {
		perEntry = 2
	}
	for i, inner := range node.Content {
		if i == maxEntries*perEntry {
			return refuse(inner, fmt.Sprintf("a mapping or a list may have at most %d entries", maxEntries))
		}
		measured, err := m.measure(inner)
		if err != nil {
			return extent{}, err
		}
		measured.path++
		if isValueOfKey := i%perEntry == 1; isValueOfKey {
			key := node.Content[i-1].Value
			measured.path += len(key)
			if key == "extends" {
				measured.passes++
			}
		}
		total.add(measured)
		if message := total.excess(); message != "" {
			return refuse(inner, message)
		}
	}
	if node.Anchor != "" {
		m.anchors[node] = total
	}
	return total, nil
}

// substitute replaces the variables in a text, unless that would take too long.
func (r *reader) substitute(raw string, mapping template.Mapping) (string, error) {
	if r.usage.refusal != nil {
		return "", r.usage.refusal // The library goes on after an error, but the later values are not its cause.
	}
	r.usage.total.values += strings.Count(raw, "$")
	message := r.usage.total.excess()
	if err := r.usage.expansion.Add(raw); err != nil {
		message = "this value " + err.Error()
	}
	if message != "" {
		r.usage.refusal = &Problem{Position: r.files.search(raw), Message: message}
		return "", r.usage.refusal
	}
	return r.vars.substitute(raw, mapping)
}

var portRange = regexp.MustCompile(`(\d{1,5})-(\d{1,5})(/\w+)?$`)

// countPorts is the cast for an item of "ports". The library makes an item of each port in a range.
func (r *reader) countPorts(text string) (any, error) {
	found := portRange.FindStringSubmatch(text)
	if found == nil {
		return text, nil
	}
	first, _ := strconv.Atoi(found[1])
	last, _ := strconv.Atoi(found[2])
	return text, r.count(extent{values: max(last-first, 0)})
}

// count counts what the text that was just substituted stands for. The error is a *Problem at that text.
func (r *reader) count(more extent) error {
	r.usage.total.add(more)
	if message := r.usage.total.excess(); message != "" {
		return &Problem{Position: r.files.search(r.vars.last.raw), Message: message}
	}
	return nil
}

// checkServices refuses a project with too many services.
func (r *reader) checkServices(project *types.Project) error {
	var message string
	switch n := len(project.Services); {
	case n > maxServices:
		message = fmt.Sprintf("there are %d services, and a project can have %d: split it", n, maxServices)
	case len(project.DisabledServices) > maxDisabled:
		message = fmt.Sprintf("more than %d services belong to other profiles: split the project", maxDisabled)
	default:
		return nil
	}
	return &Problem{Position: r.files.find("services"), Message: message}
}
