package projectfile

import (
	"maps"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/runner/projectfile/eval"
)

// Functions returns the functions that expressions can use.
func Functions() map[string]function.Function {
	e := eval.New("/", nil)
	root := e.Root("")
	all := maps.Clone(root.Functions)
	maps.Copy(all, e.Scope(root, nil).Functions)
	maps.Copy(all, eval.DynamicFunctions(cty.String))
	return all
}
