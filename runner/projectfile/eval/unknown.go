package eval

import (
	"maps"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
)

// DynamicFunctions returns the functions with which files for HashiCorp Waypoint read a value from another system,
// such as Vault. Their result is an unknown value of the given type, and so is everything that is computed from it.
func DynamicFunctions(result cty.Type) map[string]function.Function {
	f := function.New(&function.Spec{
		Description: "Stands for a value from another system. " +
			"Files that use it are valid, but this version cannot read it.",
		Params: []function.Parameter{
			{Name: "source", Type: cty.String},
			{Name: "params", Type: cty.DynamicPseudoType},
		},
		Type: function.StaticReturnType(result),
		Impl: func([]cty.Value, cty.Type) (cty.Value, error) {
			return cty.UnknownVal(result), nil
		},
	})
	return map[string]function.Function{"dynamic": f, "configdynamic": f}
}

// Unknown lists the values that are not known yet when a stage is checked, because they may differ when it runs.
type Unknown struct {
	// Objects are the names of objects that exist only when the stage runs, such as "artifact".
	Objects []string
	// Variables are the names of variables whose values may differ.
	Variables []string
	// Files makes the results of the functions that read files unknown.
	Files bool
	// Git makes the results of the functions that describe the commit unknown.
	Git bool
}

// ScopeWithout returns a child of the scope parent in which the given objects, variables and functions have unknown
// values. The evaluator must not be used for other scopes until restore has been called.
func (e *Evaluator) ScopeWithout(parent *hcl.EvalContext, unknown Unknown) (scope *hcl.EvalContext, restore func()) {
	// Operators take "var" from the evaluator instead of the scope, so the variables must be hidden there too.
	restore = func() {}
	if all := e.numbers.asNumbers; all != cty.NilVal {
		e.numbers.asNumbers = hide(all, unknown.Variables)
		restore = func() { e.numbers.asNumbers = all }
	}

	variables := map[string]cty.Value{}
	for _, name := range unknown.Objects {
		variables[name] = cty.UnknownVal(cty.Map(cty.String))
	}
	if len(unknown.Variables) > 0 {
		all, _ := hcl.Traversal{hcl.TraverseRoot{Name: "var"}}.TraverseAbs(parent)
		variables["var"] = hide(all, unknown.Variables)
		variables["labels"] = cty.UnknownVal(cty.Map(cty.String)) // Labels may be computed from variables.
	}
	var functions []string
	if unknown.Files {
		functions = []string{
			"envfile", "file", "filebase64", "fileexists", "fileset", "templatedir", "templatefile", "templatestring",
		}
	}
	if unknown.Git {
		functions = append(functions, "gitrefhash", "gitrefpretty", "gitreftag", "gitremoteurl")
	}
	scope = e.Scope(parent, variables)
	for _, name := range functions {
		scope.Functions[name] = function.New(&function.Spec{
			VarParam: &function.Parameter{Name: "args", Type: cty.DynamicPseudoType},
			Type:     function.StaticReturnType(cty.DynamicPseudoType),
			Impl:     func([]cty.Value, cty.Type) (cty.Value, error) { return cty.DynamicVal, nil },
		})
	}
	return scope, restore
}

// hide returns a copy of an object in which the attributes with the given names are unknown.
func hide(object cty.Value, names []string) cty.Value {
	attrs := map[string]cty.Value{}
	maps.Copy(attrs, object.AsValueMap())
	for _, name := range names {
		attrs[name] = cty.DynamicVal
	}
	return cty.ObjectVal(attrs)
}
