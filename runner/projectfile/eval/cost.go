package eval

import (
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/hclfile"
)

// A costFunc estimates, from the arguments of a call, how much of the budget the call needs.
type costFunc func(args []cty.Value) int64

// withExtraCost returns a function that works like f, but first takes the call's estimated cost from the budget.
// Otherwise the meter would charge only for the arguments and the result, and it sees the result only after the work is
// done.
func (e *Evaluator) withExtraCost(f function.Function, cost costFunc) function.Function {
	return function.New(&function.Spec{
		Description: f.Description(),
		Params:      f.Params(),
		VarParam:    f.VarParam(),
		// Type is called before Impl, and some functions already do their work to find the type.
		Type: func(args []cty.Value) (cty.Type, error) {
			e.meter.spend(cost(args))
			return f.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return f.Call(args) },
	})
}

// extraCosts returns the costs of the functions whose time or memory grows faster than their arguments, by name.
func extraCosts() map[string]costFunc {
	return map[string]costFunc{
		"distinct":        quadraticCost,
		"setintersection": quadraticCost,
		"setsubtract":     quadraticCost,
		"setunion":        quadraticCost,
		"toset":           quadraticCost,
		"setproduct":      productCost,
		"join":            joinCost,
		"replace":         replaceCost,
		"indent":          indentCost,
		"format":          formatCost,
		"formatlist":      formatListCost,
		"jsondecode":      jsonDecodeCost,
		"yamlencode":      yamlEncodeCost,
		"regex":           regexCost,
		"regexall":        regexCost,
	}
}

// quadraticCost is the cost of comparing each element with all others.
func quadraticCost(args []cty.Value) int64 {
	n := countElements(args...)
	return n * n
}

func productCost(args []cty.Value) int64 {
	cost := int64(valueCost)
	for _, arg := range args {
		cost = min(cost*max(1, countElements(arg)), maxWork+1)
	}
	return cost
}

func joinCost(args []cty.Value) int64 {
	separator := knownString(args[0])
	return int64(len(separator)) * countElements(args[1:]...)
}

func replaceCost(args []cty.Value) int64 {
	matches := strings.Count(knownString(args[0]), knownString(args[1]))
	replacement := knownString(args[2])
	return int64(matches * len(replacement))
}

func indentCost(args []cty.Value) int64 {
	if args[0].IsNull() || !args[0].IsKnown() {
		return 0
	}
	spaces, _ := args[0].AsBigFloat().Int64()
	return min(max(spaces, 0), maxWork) * countLines(args[1])
}

func countLines(text cty.Value) int64 { return int64(1 + strings.Count(knownString(text), "\n")) }

func formatCost(args []cty.Value) int64 { return padding(knownString(args[0])) }

func formatListCost(args []cty.Value) int64 {
	format := knownString(args[0])
	perElement := int64(len(format)) + padding(format)
	return perElement * countElements(args[1:]...)
}

// padding returns the sum of all widths and precisions in a format, such as 13 for "%10.3f".
func padding(format string) int64 {
	var total, number int64
	inVerb := false
	for _, r := range format {
		switch {
		case r == '%':
			inVerb = true
		case inVerb && r >= '0' && r <= '9':
			number = min(number*10+int64(r-'0'), maxWork)
			continue
		case inVerb && !strings.ContainsRune("#+-. []", r):
			inVerb = false
		}
		total = min(total+number, maxWork)
		number = 0
	}
	return total
}

func jsonDecodeCost(args []cty.Value) int64 {
	document := knownString(args[0])
	var depth, deepest int64
	for _, r := range document {
		switch r {
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
		}
	}
	return decodingCost(deepest, len(document))
}

// decodingCost returns the cost of decoding a document of size bytes, which is copied once for each of its levels.
// A document with too many levels for the stack costs more than the whole budget.
func decodingCost(depth int64, size int) int64 {
	if depth > hclfile.MaxNesting {
		return maxWork + 1
	}
	return depth * int64(size) / 16
}

func yamlEncodeCost(args []cty.Value) int64 { return indentation(args[0], 1) }

// indentation returns how many bytes YAML needs to indent all lines of a value that is nested at the given depth.
func indentation(value cty.Value, depth int64) int64 {
	spaces := 2 * depth * countLines(value)
	// A null or unknown list has the type of a list, but iterating over it panics.
	if value.IsKnown() && !value.IsNull() && value.CanIterateElements() {
		for it := value.ElementIterator(); it.Next() && spaces <= maxWork; {
			_, element := it.Element()
			spaces += indentation(element, depth+1)
		}
	}
	return spaces
}

func regexCost(args []cty.Value) int64 {
	return matchingCost(knownString(args[0]), knownString(args[1]))
}

// matchingCost returns the cost of searching text for a pattern. With braces, a pattern can repeat a part 1,000 times.
func matchingCost(pattern, text string) int64 {
	size := len(pattern)
	if strings.ContainsRune(pattern, '{') {
		size *= 1000
	}
	return int64(len(text)) * int64(size) / 16
}
