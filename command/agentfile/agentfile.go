// Package agentfile reads the configuration files of servers and runners, such as server.hcl, into the values of flags.
//
// It must not know which settings there are or what they mean: the caller lists them.
package agentfile

import (
	"errors"
	"flag"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/internal/textfile"
)

// Limits of an agent's configuration file.
const (
	maxAgentFile   = 64 << 10 // bytes
	maxAgentTokens = 4096     // names, values and symbols
	maxExponent    = 1024     // the largest binary exponent that a number may have
)

// Setting is an argument that an agent's configuration file may have.
type Setting struct {
	Name string
	// Value receives the argument. The type that Get returns is the type of the argument:
	// bool, uint, string, time.Duration (written as a string) or map[string]string.
	Value  flag.Getter
	IsSize bool // the argument is a number of MiB, which may also be written as a string with a unit
}

// Read reads the configuration files of an agent, such as a server node, and sets
// the values of settings. Later files override earlier ones; a directory stands for its
// files that end in ".hcl", in alphabetical order. It returns where each argument was set.
//
// If a file is invalid, it still sets the valid arguments. The error is errs.Invalid and
// wraps Mistakes.
func Read(paths []string, settings []Setting) (map[string]hclfile.Position, error) {
	r := agentReader{settings: settings, from: map[string]hclfile.Position{}}
	for _, path := range paths {
		files, err := agentFiles(path)
		if err != nil {
			r.fail(path, err)
		}
		for _, file := range files {
			r.read(file)
		}
	}
	if len(r.mistakes) > 0 {
		return r.from, errs.New(errs.Invalid, "%w", r.mistakes)
	}
	return r.from, nil
}

// agentFiles returns the files that a path stands for.
func agentFiles(path string) ([]string, error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, nil // If Stat has failed, reading the file reports the error.
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), ".hcl") && !entry.IsDir() {
			files = append(files, filepath.Join(path, entry.Name()))
		}
	}
	if len(files) == 0 {
		return nil, errors.New("the directory has no file that ends in .hcl")
	}
	return files, nil
}

type agentReader struct {
	settings []Setting
	from     map[string]hclfile.Position
	mistakes hclfile.Mistakes
}

// fail records an error that concerns a whole file.
func (r *agentReader) fail(path string, err error) {
	if pathErr, ok := errors.AsType[*os.PathError](err); ok {
		err = pathErr.Err // The position of the mistake already has the path.
	}
	r.mistakes = append(r.mistakes, hclfile.Mistake{Position: hclfile.Position{File: path}, Message: err.Error()})
}

func (r *agentReader) read(path string) {
	src, err := readAgentFile(path)
	if err != nil {
		r.fail(path, err)
		return
	}
	file, diags := hclfile.Parse(src, path, maxAgentTokens)
	if !diags.HasErrors() {
		diags = r.decode(file.Body)
	}
	r.mistakes = append(r.mistakes, hclfile.MistakesOf(diags, path, "")...)
}

func readAgentFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := textfile.ReadRaw(f, maxAgentFile)
	if err != nil {
		return nil, err
	}
	return textfile.Normalize(raw)
}

func (r *agentReader) decode(body hcl.Body) hcl.Diagnostics {
	schema := &hcl.BodySchema{}
	for _, s := range r.settings {
		schema.Attributes = append(schema.Attributes, hcl.AttributeSchema{Name: s.Name})
	}
	content, diags := body.Content(schema)
	for _, s := range r.settings {
		attr, ok := content.Attributes[s.Name]
		if !ok {
			continue
		}
		like := s.Value.Get()
		if _, isText := attr.Expr.(*hclsyntax.TemplateExpr); isText && s.IsSize {
			like = sizeText{}
		}
		texts, d := argument(attr, like)
		for _, text := range texts {
			if s.Value.Set(text) != nil {
				d = append(d, wrongType(attr, like))
			}
		}
		diags = append(diags, d...)
		if !d.HasErrors() {
			r.from[s.Name] = hclfile.PositionOf(attr.Expr.Range(), "")
		}
	}
	return diags
}

// sizeText is the type of a size with a unit.
type sizeText struct{}

// argument returns the value of an argument as texts for flag.Value.Set: one text per entry of a map, otherwise a
// single text. The argument must have the type of the value in like.
func argument(attr *hcl.Attribute, like any) ([]string, hcl.Diagnostics) {
	if d := checkConstant(attr); d.HasErrors() {
		return nil, d
	}
	value, diags := attr.Expr.Value(nil)
	if diags.HasErrors() {
		return nil, diags
	}
	texts, ok := asTexts(value, like)
	if !ok {
		return nil, hcl.Diagnostics{wrongType(attr, like)}
	}
	return texts, nil
}

// asTexts converts a value for argument. It reports false if the value does not have the type of like.
func asTexts(value cty.Value, like any) ([]string, bool) {
	if value.IsNull() {
		return nil, false
	}
	switch like.(type) {
	case bool:
		if value.Type() != cty.Bool {
			return nil, false
		}
		return []string{strconv.FormatBool(value.True())}, true
	case uint:
		if value.Type() != cty.Number {
			return nil, false
		}
		// The number is not formatted directly, because its decimal text could have a billion digits.
		number := value.AsBigFloat()
		n, accuracy := number.Uint64()
		return []string{strconv.FormatUint(n, 10)}, number.IsInt() && accuracy == big.Exact
	case map[string]string:
		return entries(value)
	default:
		if value.Type() != cty.String {
			return nil, false
		}
		return []string{value.AsString()}, true
	}
}

// entries returns the entries of an object whose values are strings, as "key=value".
func entries(value cty.Value) ([]string, bool) {
	if !value.Type().IsObjectType() {
		return nil, false
	}
	var texts []string
	for name, v := range value.AsValueMap() {
		if v.IsNull() || v.Type() != cty.String {
			return nil, false
		}
		texts = append(texts, name+"="+v.AsString())
	}
	slices.Sort(texts)
	return texts, true
}

func wrongType(attr *hcl.Attribute, like any) *hcl.Diagnostic {
	want := "a string"
	switch like.(type) {
	case bool:
		want = "true or false"
	case uint:
		want = "a whole number from 0"
	case sizeText:
		want = `a size in whole MiB, such as 512, "512MB" or "2GB"`
	case time.Duration:
		want = `a duration, such as "90s" or "2m"`
	case map[string]string:
		want = `an object of strings, such as { zone = "a" }`
	}
	return hclfile.Invalid(attr.Expr.Range(), "Invalid value", strconv.Quote(attr.Name)+" must be "+want+".")
}

// checkConstant rejects loops and extreme numbers, with which a small file could use any amount
// of time and memory. Evaluation itself rejects functions and references.
func checkConstant(attr *hcl.Attribute) hcl.Diagnostics {
	return hclsyntax.VisitAll(attr.Expr.(hclsyntax.Node), func(node hclsyntax.Node) hcl.Diagnostics {
		if loop, ok := node.(*hclsyntax.ForExpr); ok {
			return hcl.Diagnostics{hclfile.Invalid(loop.Range(), "Invalid expression", "This file cannot use loops.")}
		}
		literal, ok := node.(*hclsyntax.LiteralValueExpr)
		if !ok || literal.Val.Type() != cty.Number || !literal.Val.IsKnown() || literal.Val.IsNull() {
			return nil
		}
		exponent := literal.Val.AsBigFloat().MantExp(nil)
		if exponent > maxExponent || exponent < -maxExponent {
			return hcl.Diagnostics{
				hclfile.Invalid(literal.Range(), "Invalid number", "The number is too large or too small."),
			}
		}
		return nil
	})
}
