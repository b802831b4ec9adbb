package projectfile

import "github.com/hashicorp/hcl/v2"

// dynamicValue is the message for a value that is computed from eval.DynamicFunctions.
const dynamicValue = "Values from other systems are not supported: " +
	"remove this one, and set it with \"waypoint config set\"."

// lacks records that the app needs a feature that this version of Waypoint does not have.
func (a *App) lacks(at hcl.Range, dir, message string) {
	a.Unsupported = append(a.Unsupported, mistakeAt(at, dir, message))
}

// keepDynamic remembers which variables or files in m have values from other systems. It forgets those to which m gives
// a known value, because a narrower block overrides a wider one.
func (a *App) keepDynamic(m stringMap, dir string) {
	for name := range m.texts {
		delete(a.dynamic, name)
	}
	for name := range m.unknown {
		a.dynamic[name] = mistakeAt(m.at[name], dir, dynamicValue)
		delete(a.Env, name)
	}
}
