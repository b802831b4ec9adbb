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
	"waypoint/internal/yamlsize"
)

// The time that the library takes grows faster than the files: it copies what aliases, "extends" and "include" refer
// to, and compares the keys of a mapping with each other. These limits, and those of package yamlsize, are checked before
// it does such work. docs/reference/limits.md states the main ones.
const (
	maxServices = 256     // as many apps as one call can register
	maxDisabled = 512     // services whose profiles are not selected; their networks are compared with all others
	maxEnvBytes = 8 << 20 // of all .env files, each time that they are read
)

// usage is what the files that were read so far have used of the limits.
type usage struct {
	size      yamlsize.Meter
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

// addFile counts the documents of a file. The error is a *Problem.
func (u *usage) addFile(path string, documents sources) error {
	for _, document := range documents {
		if excess := u.size.AddDocument(document.root); excess != nil {
			return &Problem{Position: positionOf(path, excess.Node), Message: excess.Message}
		}
		u.addServices(document.root)
	}
	if u.inherited() > yamlsize.MaxValues {
		message := fmt.Sprintf("extends copies more than %d keys and values: split the project", yamlsize.MaxValues)
		return &Problem{Position: documents.find("services"), Message: message}
	}
	return nil
}

// addServices records the services of a document that has been measured.
func (u *usage) addServices(root *yaml.Node) {
	steps := yamlsize.MaxValues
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

// substitute replaces the variables in a text, unless that would take too long.
func (r *reader) substitute(raw string, mapping template.Mapping) (string, error) {
	if r.usage.refusal != nil {
		return "", r.usage.refusal // The library goes on after an error, but the later values are not its cause.
	}
	message := r.usage.size.Add(yamlsize.Extent{Values: strings.Count(raw, "$")})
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
	return text, r.count(yamlsize.Extent{Values: max(last-first, 0)})
}

// count counts what the text that was just substituted stands for. The error is a *Problem at that text.
func (r *reader) count(more yamlsize.Extent) error {
	if message := r.usage.size.Add(more); message != "" {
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
