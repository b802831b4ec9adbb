package eval

import (
	"strings"
	"time"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"

	"waypoint/internal/hclfile"
)

// functions returns the functions for all expressions. Those that render templates need
// the scope of the call: see templateFunctions.
func (e *Evaluator) functions() map[string]function.Function {
	all := map[string]function.Function{
		"abs": stdlib.AbsoluteFunc, "ceil": stdlib.CeilFunc, "floor": stdlib.FloorFunc, "log": stdlib.LogFunc, "max": stdlib.MaxFunc,
		"min": stdlib.MinFunc, "parseint": stdlib.ParseIntFunc, "pow": stdlib.PowFunc, "signum": stdlib.SignumFunc,

		"chomp": stdlib.ChompFunc, "format": stdlib.FormatFunc, "formatlist": stdlib.FormatListFunc, "indent": stdlib.IndentFunc,
		"join": stdlib.JoinFunc, "lower": stdlib.LowerFunc, "regex": stdlib.RegexFunc, "regexall": stdlib.RegexAllFunc,
		"replace": stdlib.ReplaceFunc, "split": stdlib.SplitFunc, "strrev": stdlib.ReverseFunc, "substr": stdlib.SubstrFunc,
		"title": stdlib.TitleFunc, "trim": stdlib.TrimFunc, "trimprefix": stdlib.TrimPrefixFunc, "trimspace": stdlib.TrimSpaceFunc,
		"trimsuffix": stdlib.TrimSuffixFunc, "upper": stdlib.UpperFunc,

		"chunklist": stdlib.ChunklistFunc, "coalesce": stdlib.CoalesceFunc, "coalescelist": stdlib.CoalesceListFunc,
		"compact": stdlib.CompactFunc, "concat": stdlib.ConcatFunc, "contains": stdlib.ContainsFunc, "distinct": stdlib.DistinctFunc,
		"element": stdlib.ElementFunc, "flatten": stdlib.FlattenFunc, "keys": stdlib.KeysFunc, "length": stdlib.LengthFunc,
		"lookup": stdlib.LookupFunc, "merge": stdlib.MergeFunc, "range": stdlib.RangeFunc, "reverse": stdlib.ReverseListFunc,
		"setintersection": stdlib.SetIntersectionFunc, "setproduct": stdlib.SetProductFunc, "setsubtract": stdlib.SetSubtractFunc,
		"setunion": stdlib.SetUnionFunc, "slice": stdlib.SliceFunc, "sort": stdlib.SortFunc, "values": stdlib.ValuesFunc,
		"zipmap": stdlib.ZipmapFunc,

		"csvdecode": stdlib.CSVDecodeFunc, "jsondecode": stdlib.JSONDecodeFunc, "jsonencode": stdlib.JSONEncodeFunc,
		"yamldecode": e.yamlDecode(), "yamlencode": yamlEncode(),
		"formatdate": stdlib.FormatDateFunc, "timeadd": stdlib.TimeAddFunc,

		"tobool": stdlib.MakeToFunc(cty.Bool), "tonumber": stdlib.MakeToFunc(cty.Number), "tostring": stdlib.MakeToFunc(cty.String),
		"toset": stdlib.MakeToFunc(cty.Set(cty.DynamicPseudoType)),

		"timestamp": textFunction("Returns the time at which the file was read, in UTC, such as 2006-01-02T15:04:05Z.", func([]string) (string, error) {
			return e.now.Format(time.RFC3339), nil
		}),
	}
	e.addFileFunctions(all)
	e.addGitFunctions(all)
	e.addSelectorFunctions(all)
	for name, cost := range slow() {
		all[name] = e.charge(all[name], cost)
	}
	return all
}

// textFunction makes a function that takes and returns strings. Params are their names.
func textFunction(description string, impl func(args []string) (string, error), params ...string) function.Function {
	spec := &function.Spec{Description: description, Type: function.StaticReturnType(cty.String)}
	for _, name := range params {
		spec.Params = append(spec.Params, function.Parameter{Name: name, Type: cty.String})
	}
	spec.Impl = func(args []cty.Value, _ cty.Type) (cty.Value, error) {
		texts := make([]string, len(args))
		for i, arg := range args {
			texts[i] = arg.AsString()
		}
		result, err := impl(texts)
		return cty.StringVal(result), err
	}
	return function.New(spec)
}

// charge makes a function cost more than its arguments and its result.
func (e *Evaluator) charge(f function.Function, cost func(args []cty.Value) int64) function.Function {
	return function.New(&function.Spec{
		Description: f.Description(), Params: f.Params(), VarParam: f.VarParam(),
		Type: func(args []cty.Value) (cty.Type, error) { // called before Impl
			e.meter.spend(cost(args))
			return f.ReturnTypeForValues(args)
		},
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) { return f.Call(args) },
	})
}

// slow returns the functions that take more time or memory than in proportion to their
// arguments, with a function for the cost.
func slow() map[string]func(args []cty.Value) int64 {
	squared := func(args []cty.Value) int64 {
		n := count(args...)
		return n * n
	}
	return map[string]func(args []cty.Value) int64{
		"distinct": squared, "setintersection": squared, "setsubtract": squared, "setunion": squared, "toset": squared,
		"setproduct": func(args []cty.Value) int64 {
			n := int64(valueCost)
			for _, arg := range args {
				n = min(n*max(1, count(arg)), maxWork+1)
			}
			return n
		},
		"join": func(args []cty.Value) int64 { return int64(len(str(args[0]))) * count(args[1:]...) },
		"replace": func(args []cty.Value) int64 {
			return int64(strings.Count(str(args[0]), str(args[1])) * len(str(args[2])))
		},
		"indent": func(args []cty.Value) int64 {
			if args[0].IsNull() || !args[0].IsKnown() {
				return 0
			}
			spaces, _ := args[0].AsBigFloat().Int64()
			return min(max(spaces, 0), maxWork) * int64(1+strings.Count(str(args[1]), "\n"))
		},
		"format": func(args []cty.Value) int64 { return padding(str(args[0])) },
		"formatlist": func(args []cty.Value) int64 {
			return (int64(len(str(args[0]))) + padding(str(args[0]))) * count(args[1:]...)
		},
		"jsondecode": func(args []cty.Value) int64 { return nesting(str(args[0])) },
		"yamlencode": func(args []cty.Value) int64 { return indentation(args[0], 1) },
		"regex":      func(args []cty.Value) int64 { return matching(str(args[0]), str(args[1])) },
		"regexall":   func(args []cty.Value) int64 { return matching(str(args[0]), str(args[1])) },
	}
}

// str returns the text of a string that is known, otherwise "".
func str(value cty.Value) string {
	if value.IsNull() || !value.IsKnown() || value.Type() != cty.String {
		return ""
	}
	return value.AsString()
}

// count returns how many elements collections have.
func count(values ...cty.Value) int64 {
	n := 0
	for _, value := range values {
		if value.IsKnown() && !value.IsNull() && value.CanIterateElements() {
			n += value.LengthInt()
		}
	}
	return int64(n)
}

// padding returns the sum of all widths and precisions in a format.
func padding(format string) int64 {
	total, number, verb := int64(0), int64(0), false
	for _, r := range format {
		switch {
		case r == '%':
			verb = true
		case verb && r >= '0' && r <= '9':
			number = min(number*10+int64(r-'0'), maxWork)
			continue
		case verb && !strings.ContainsRune("#+-. []", r):
			verb = false
		}
		total, number = min(total+number, maxWork), 0
	}
	return total
}

// nesting returns the cost of decoding JSON.
func nesting(json string) int64 {
	depth, deepest := int64(0), int64(0)
	for _, r := range json {
		switch r {
		case '[', '{':
			depth++
			deepest = max(deepest, depth)
		case ']', '}':
			depth--
		}
	}
	return nestingCost(deepest, len(json))
}

// nestingCost returns the cost of decoding a document, which copies each level of it: too much if
// there are too many for the stack.
func nestingCost(depth int64, size int) int64 {
	if depth > hclfile.MaxNesting {
		return maxWork + 1
	}
	return depth * int64(size) / 16
}

// matching returns the cost of searching text for a pattern, which can repeat a part 1,000
// times.
func matching(pattern, text string) int64 {
	size := len(pattern)
	if strings.ContainsRune(pattern, '{') {
		size *= 1000
	}
	return int64(len(text)) * int64(size) / 16
}
