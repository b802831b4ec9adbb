package eval

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"net/url"
	"time"
	"unicode/utf8"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"
	"github.com/zclconf/go-cty/cty/function/stdlib"
)

// functions returns the functions that do not depend on the scope of their call. For the others, see templateFunctions.
// The descriptions of our own functions are their entries in docs/reference/project-file.md.
func (e *Evaluator) functions() map[string]function.Function {
	all := standardFunctions()
	all["yamldecode"] = e.yamlDecode()
	all["yamlencode"] = yamlEncode()
	all["timestamp"] = textFunction(
		"Returns the time at which the project file was read, in UTC, such as `2006-01-02T15:04:05Z`.",
		func([]string) (string, error) { return e.now.Format(time.RFC3339), nil })
	e.addFileFunctions(all)
	e.addPathFunctions(all)
	addEncodingFunctions(all)
	e.addGitFunctions(all)
	e.addSelectorFunctions(all)
	for name, cost := range extraCosts() {
		all[name] = e.withExtraCost(all[name], cost)
	}
	return all
}

// standardFunctions returns the functions of HCL's standard library that project files can use.
func standardFunctions() map[string]function.Function {
	return map[string]function.Function{
		// Numbers
		"abs":      stdlib.AbsoluteFunc,
		"ceil":     stdlib.CeilFunc,
		"floor":    stdlib.FloorFunc,
		"log":      stdlib.LogFunc,
		"max":      stdlib.MaxFunc,
		"min":      stdlib.MinFunc,
		"parseint": stdlib.ParseIntFunc,
		"pow":      stdlib.PowFunc,
		"signum":   stdlib.SignumFunc,

		// Strings
		"chomp":      stdlib.ChompFunc,
		"format":     stdlib.FormatFunc,
		"formatlist": stdlib.FormatListFunc,
		"indent":     stdlib.IndentFunc,
		"join":       stdlib.JoinFunc,
		"lower":      stdlib.LowerFunc,
		"regex":      stdlib.RegexFunc,
		"regexall":   stdlib.RegexAllFunc,
		"replace":    stdlib.ReplaceFunc,
		"split":      stdlib.SplitFunc,
		"strrev":     stdlib.ReverseFunc,
		"substr":     stdlib.SubstrFunc,
		"title":      stdlib.TitleFunc,
		"trim":       stdlib.TrimFunc,
		"trimprefix": stdlib.TrimPrefixFunc,
		"trimspace":  stdlib.TrimSpaceFunc,
		"trimsuffix": stdlib.TrimSuffixFunc,
		"upper":      stdlib.UpperFunc,

		// Collections
		"chunklist":       stdlib.ChunklistFunc,
		"coalesce":        stdlib.CoalesceFunc,
		"coalescelist":    stdlib.CoalesceListFunc,
		"compact":         stdlib.CompactFunc,
		"concat":          stdlib.ConcatFunc,
		"contains":        stdlib.ContainsFunc,
		"distinct":        stdlib.DistinctFunc,
		"element":         stdlib.ElementFunc,
		"flatten":         stdlib.FlattenFunc,
		"keys":            stdlib.KeysFunc,
		"length":          stdlib.LengthFunc,
		"lookup":          stdlib.LookupFunc,
		"merge":           stdlib.MergeFunc,
		"range":           stdlib.RangeFunc,
		"reverse":         stdlib.ReverseListFunc,
		"setintersection": stdlib.SetIntersectionFunc,
		"setproduct":      stdlib.SetProductFunc,
		"setsubtract":     stdlib.SetSubtractFunc,
		"setunion":        stdlib.SetUnionFunc,
		"slice":           stdlib.SliceFunc,
		"sort":            stdlib.SortFunc,
		"values":          stdlib.ValuesFunc,
		"zipmap":          stdlib.ZipmapFunc,

		// Formats and dates
		"csvdecode":  stdlib.CSVDecodeFunc,
		"jsondecode": stdlib.JSONDecodeFunc,
		"jsonencode": stdlib.JSONEncodeFunc,
		"formatdate": stdlib.FormatDateFunc,
		"timeadd":    stdlib.TimeAddFunc,

		// Conversions
		"tobool":   stdlib.MakeToFunc(cty.Bool),
		"tonumber": stdlib.MakeToFunc(cty.Number),
		"tostring": stdlib.MakeToFunc(cty.String),
		"toset":    stdlib.MakeToFunc(cty.Set(cty.DynamicPseudoType)),
	}
}

// textFunction makes a function that takes strings and returns a string. Params are the names of its parameters.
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

// knownString returns the text of a value if it is a known string, and "" otherwise.
func knownString(value cty.Value) string {
	if value.IsNull() || !value.IsKnown() || value.Type() != cty.String {
		return ""
	}
	return value.AsString()
}

// countElements returns how many elements the values have together. Values that are no known collections have none.
func countElements(values ...cty.Value) int64 {
	n := 0
	for _, value := range values {
		if value.IsKnown() && !value.IsNull() && value.CanIterateElements() {
			n += value.LengthInt()
		}
	}
	return int64(n)
}

// addEncodingFunctions adds the functions that encode and decode text.
func addEncodingFunctions(all map[string]function.Function) {
	all["base64encode"] = textFunction("Encodes text in base64.", func(args []string) (string, error) {
		return base64.StdEncoding.EncodeToString([]byte(args[0])), nil
	}, "str")
	all["base64decode"] = textFunction("Decodes base64. The result must be UTF-8 text.", base64Decode, "str")
	all["base64gzip"] = textFunction("Compresses text with gzip and encodes the result in base64.", base64Gzip, "str")
	all["urlencode"] = textFunction("Encodes text for the query of a URL.", func(args []string) (string, error) {
		return url.QueryEscape(args[0]), nil
	}, "str")
}

func base64Decode(args []string) (string, error) {
	decoded, err := base64.StdEncoding.DecodeString(args[0])
	if err == nil && !utf8.Valid(decoded) {
		err = errors.New("the decoded value is not UTF-8 text")
	}
	return string(decoded), err
}

func base64Gzip(args []string) (string, error) {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err := io.WriteString(w, args[0])
	err = errors.Join(err, w.Close())
	return base64.StdEncoding.EncodeToString(compressed.Bytes()), err
}
