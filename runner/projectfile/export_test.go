package projectfile

import (
	"maps"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// Functions returns the functions that expressions can use.
func Functions() map[string]function.Function {
	e := newEvaluator("/", nil)
	all := maps.Clone(e.common)
	maps.Copy(all, e.scope(e.root(""), nil).Functions)
	maps.Copy(all, dynamicFunctions(cty.String))
	return all
}
