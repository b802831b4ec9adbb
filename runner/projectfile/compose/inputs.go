package compose

import (
	"slices"
	"strings"
)

// Input is a variable of the Compose files that no template defines.
type Input struct {
	// Blank says that the files use the variable without a default, and that it has no value.
	Blank bool
	// Required says that they refuse that, as with ${NAME:?}.
	Required bool
	Secret   bool
}

// inputs returns the variables to which the files refer, by name.
func (v *variables) inputs() map[string]Input {
	all := map[string]Input{}
	for name, found := range v.byName {
		isSetting := name == "PWD" || strings.HasPrefix(name, "COMPOSE_")
		if !v.used[name] || found.supply != nil || isSetting {
			continue
		}
		isBlank := v.blank[name] || slices.Contains(v.placeholders, name)
		all[name] = Input{Blank: isBlank, Required: isBlank && found.demanded, Secret: found.secret()}
	}
	return all
}
