package plugin

import (
	"maps"
	"slices"
	"strings"

	"waypoint/errs"
)

// CheckVariables returns an error if a process cannot have one of these variables. Where names the attribute that has
// the variables, for the message.
func CheckVariables(where string, variables map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		if name == "" || strings.ContainsAny(name, "=\x00") {
			return errs.New(errs.Invalid,
				`%s: %q cannot be the name of a variable: it must not be empty or contain "="`, where, name)
		}
	}
	return nil
}
