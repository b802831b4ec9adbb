package projectfile

import (
	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
)

const dynamicValue = "Values from other systems are not supported: remove this one, and set it with \"waypoint config set\"."

// lacks records that the app needs what this version does not have.
func (a *App) lacks(at hcl.Range, dir, message string) {
	a.Unsupported = append(a.Unsupported, hclfile.Mistake{Position: hclfile.PositionOf(at, dir), Message: message})
}

// keepDynamic remembers which variables or files have values from other systems, unless a
// narrower block has given them another one.
func (a *App) keepDynamic(m stringMap, dir string) {
	for name := range m.texts {
		delete(a.dynamic, name)
	}
	for name := range m.unknown {
		a.dynamic[name] = hclfile.Mistake{Position: hclfile.PositionOf(m.at[name], dir), Message: dynamicValue}
		delete(a.Env, name)
	}
}
