package eval

import (
	ctyyaml "github.com/zclconf/go-cty-yaml"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"go.yaml.in/yaml/v2"
)

// yamlEncode returns the function "yamlencode".
func yamlEncode() function.Function {
	return ctyyaml.YAMLEncodeFunc.WithNewDescriptions("Returns a value as YAML.", []string{""})
}

// yamlDecode returns the function "yamldecode". The library that implements it limits neither the depth of a
// document nor the size to which aliases of aliases expand. So another parser, which limits both, reads the document
// first, and the depth that it finds is charged to the budget.
func (e *Evaluator) yamlDecode() function.Function {
	decode := ctyyaml.YAMLDecodeFunc
	return function.New(&function.Spec{
		Description: "Returns the value that a YAML document describes.",
		Params:      decode.Params(),
		Type: func(args []cty.Value) (cty.Type, error) {
			text := knownString(args[0])
			var document any
			if err := yaml.Unmarshal([]byte(text), &document); err != nil {
				return cty.NilType, err
			}
			e.meter.spend(decodingCost(depthOf(document), len(text)))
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
