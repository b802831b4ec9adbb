package eval

import (
	"strings"

	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"go.yaml.in/yaml/v2"
)

// yamlEncode returns the function "yamlencode".
func yamlEncode() function.Function {
	return ctyyaml.YAMLEncodeFunc.WithNewDescriptions("Returns a value as YAML.", []string{""})
}

// yamlDecode returns the function "yamldecode". Its library limits neither the depth of a document nor
// what aliases of aliases result in, so that another parser, which does, reads the document first.
// The time for a value grows with its depth.
func (e *Evaluator) yamlDecode() function.Function {
	decode := ctyyaml.YAMLDecodeFunc
	return function.New(&function.Spec{
		Description: "Returns the value that a YAML document describes.",
		Params:      decode.Params(),
		Type: func(args []cty.Value) (cty.Type, error) {
			var document any
			if err := yaml.Unmarshal([]byte(str(args[0])), &document); err != nil {
				return cty.NilType, err
			}
			e.meter.spend(nestingCost(depthOf(document), len(str(args[0]))))
			return decode.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return decode.Call(args) },
	})
}

// depthOf returns how deeply a YAML document is nested.
func depthOf(document any) int64 {
	deepest := int64(0)
	switch value := document.(type) {
	case []any:
		for _, element := range value {
			deepest = max(deepest, depthOf(element))
		}
	case map[any]any:
		for _, element := range value {
			deepest = max(deepest, depthOf(element))
		}
	}
	return deepest + 1
}

// indentation returns how much white space a value at some depth has in front of its lines as YAML.
func indentation(value cty.Value, depth int64) int64 {
	cost := 2 * depth * int64(1+strings.Count(str(value), "\n"))
	if value.CanIterateElements() {
		for it := value.ElementIterator(); it.Next() && cost <= maxWork; {
			_, element := it.Element()
			cost += indentation(element, depth+1)
		}
	}
	return cost
}
