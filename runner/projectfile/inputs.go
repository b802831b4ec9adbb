package projectfile

import (
	"maps"
	"slices"
)

// Input is a variable whose value users may give.
type Input struct {
	Name, Description string
	// Required says that the variable has no value, and that jobs need one.
	Required bool
	// Blank says that Compose files use the variable without a value or a default, so that it is empty.
	Blank     bool
	Sensitive bool
	Generated bool
}

// inputs returns the inputs of a project whose variables have been evaluated.
func (l *loader) inputs(blocks []variableBlock) (list []Input) {
	listed := map[string]bool{}
	if l.translation != nil {
		// Not all of these have a block, because the translation itself needs the values in ports and paths.
		for _, name := range slices.Sorted(maps.Keys(l.translation.Inputs)) {
			in := l.translation.Inputs[name]
			list = append(list, Input{Name: name, Required: in.Required, Blank: in.Blank, Sensitive: in.Secret})
			listed[name] = true
		}
	}
	for _, block := range blocks {
		if listed[block.Name] || block.Command != nil || block.address() != "" {
			continue
		}
		list = append(list, Input{
			Name:        block.Name,
			Description: block.Description,
			Required:    slices.Contains(l.project.Missing, block.Name),
			Sensitive:   l.isSensitive(block),
			Generated:   block.Generate != "",
		})
	}
	return list
}
