package eval

import (
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/gocty"
)

// maxPlaceholderIndex is the highest index for which a placeholder has an element.
const maxPlaceholderIndex = 255

// accesses are the attributes and elements of a value that the project file reads. Each access is the list of steps
// that lead there from the value.
type accesses []hcl.Traversal

// variableAccesses returns the accesses to "var".
func variableAccesses(tree hclsyntax.Node) accesses {
	var all accesses
	hclsyntax.VisitAll(tree, func(node hclsyntax.Node) hcl.Diagnostics {
		n, ok := node.(*hclsyntax.ScopeTraversalExpr)
		if ok && n.Traversal.RootName() == "var" && len(n.Traversal) > 1 {
			all = append(all, n.Traversal[1:])
		}
		return nil
	})
	return all
}

// split takes the first step of each access. It returns the remaining steps, both by the name of the attribute or key
// and all together, and the length that a list needs so that all accessed indexes exist.
func (a accesses) split() (byName map[string]accesses, inner accesses, length int) {
	byName = map[string]accesses{}
	for _, steps := range a {
		var rest accesses
		if len(steps) > 1 {
			rest = accesses{steps[1:]}
		}
		inner = append(inner, rest...)
		switch step := steps[0].(type) {
		case hcl.TraverseAttr:
			byName[step.Name] = append(byName[step.Name], rest...)
		case hcl.TraverseIndex:
			var index int
			if name := knownString(step.Key); name != "" {
				byName[name] = append(byName[name], rest...)
			} else if gocty.FromCtyValue(step.Key, &index) == nil && index <= maxPlaceholderIndex {
				length = max(length, index+1)
			}
		}
	}
	return byName, inner, length
}

// Placeholder returns a value of the type want for the variable with this name, which has no value of its own.
// The value has all attributes and elements that the project file reads from the variable.
func (e *Evaluator) Placeholder(name string, want cty.Type) cty.Value {
	value := placeholder(want, e.accessed[name])
	e.Charge(value) // Lists in lists share their elements, so the value can be huge although it was cheap to make.
	return value
}

// placeholder returns some value of the type want that has all attributes and elements in used.
func placeholder(want cty.Type, used accesses) cty.Value {
	byName, inner, length := used.split()
	attrs := map[string]cty.Value{}
	anyType := want == cty.DynamicPseudoType
	switch {
	case want == cty.Number:
		return cty.NumberIntVal(1)
	case want == cty.Bool:
		return cty.True
	case want.IsListType():
		element := placeholder(want.ElementType(), inner)
		return cty.ListVal(slices.Repeat([]cty.Value{element}, max(length, 1)))
	case anyType && length > 0:
		return placeholder(cty.List(want), used)
	case want.IsSetType():
		return cty.SetVal([]cty.Value{placeholder(want.ElementType(), nil)})
	case want.IsMapType():
		attrs["1"] = placeholder(want.ElementType(), inner)
		for name := range byName {
			attrs[name] = attrs["1"]
		}
		return cty.MapVal(attrs)
	case want.IsObjectType():
		for name, attr := range want.AttributeTypes() {
			attrs[name] = placeholder(attr, byName[name])
		}
		return cty.ObjectVal(attrs)
	case anyType && len(byName) > 0:
		for name, rest := range byName {
			attrs[name] = placeholder(want, rest)
		}
		return cty.ObjectVal(attrs)
	case want.IsTupleType():
		var elements []cty.Value
		for _, element := range want.TupleElementTypes() {
			elements = append(elements, placeholder(element, inner))
		}
		return cty.TupleVal(elements)
	}
	return cty.StringVal("1")
}
