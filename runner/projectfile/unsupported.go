package projectfile

import (
	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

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

// dynamicFunctions returns the functions that stand for a value of another system. It is
// unknown, and so is all that is made of it.
func dynamicFunctions(result cty.Type) map[string]function.Function {
	f := function.New(&function.Spec{
		Description: "Stands for a value from another system. Files that use it are valid, but this version cannot read it.",
		Params:      []function.Parameter{{Name: "source", Type: cty.String}, {Name: "params", Type: cty.DynamicPseudoType}},
		Type:        function.StaticReturnType(result),
		Impl: func([]cty.Value, cty.Type) (cty.Value, error) {
			return cty.UnknownVal(result), nil
		},
	})
	return map[string]function.Function{"dynamic": f, "configdynamic": f}
}
