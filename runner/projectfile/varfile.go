package projectfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/internal/textfile"
)

// EnvPrefix is the prefix of environment variables that set variables of a project
// file.
const EnvPrefix = "WP_VAR_"

// Variables collects values for the variables of the project file at path, as text for
// Options.Given: from environ ("WP_VAR_x=v", ignoring undeclared names), then from
// files with "x = v" lines, or in JSON, then from flags ("x=v"). Later sources override earlier
// ones.
func Variables(path string, flags, files, environ []string) (map[string]string, error) {
	abs, src, err := readFile(path)
	if err != nil {
		return nil, err
	}
	e := newEvaluator(filepath.Dir(abs), nil)
	vars := make(map[string]string)
	diags := e.meter.run(func() hcl.Diagnostics {
		root, diags := e.parse(src, abs)
		if diags.HasErrors() {
			return diags
		}
		for _, v := range root.Variables {
			for _, entry := range environ {
				if value, ok := strings.CutPrefix(entry, EnvPrefix+v.Name+"="); ok {
					vars[v.Name] = value // also an empty one
				}
			}
		}
		return nil
	})
	if diags.HasErrors() {
		return nil, diagnosticsError(diags, e.dir)
	}
	for _, file := range files {
		values, err := e.readVarFile(file)
		if err != nil {
			return nil, err
		}
		maps.Copy(vars, values)
	}
	given, err := ParseVariables(flags)
	maps.Copy(vars, given)
	return vars, cmp.Or(err, checkUTF8(vars))
}

// ParseVariables parses flags of the form name=value.
func ParseVariables(flags []string) (map[string]string, error) {
	vars := make(map[string]string, len(flags))
	for _, flag := range flags {
		name, value, ok := strings.Cut(flag, "=")
		if !ok || name == "" {
			return nil, errs.New(errs.Invalid, "variable %q: use name=value", flag)
		}
		vars[name] = value
	}
	return vars, checkUTF8(vars)
}

// checkUTF8 refuses values from a shell that uses another encoding.
func checkUTF8(vars map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		if !utf8.ValidString(name + "=" + vars[name]) {
			return errs.New(errs.Invalid, "variable %q is not UTF-8: change the encoding of the shell, or use -var-file", name)
		}
	}
	return nil
}

// ReadVarFile returns the values in a file with "name = value" lines, or in a JSON file with an
// object, as text for Options.Given.
func ReadVarFile(path string) (map[string]string, error) {
	return newEvaluator("", nil).readVarFile(path)
}

func (e *evaluator) readVarFile(path string) (values map[string]string, err error) {
	src, err := readText(path, textfile.Normalize)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound, "read variables: %w", err)
	} else if err != nil {
		return nil, errs.New(errs.Invalid, "read variables: %w", err)
	}
	if diags := e.meter.run(func() (diags hcl.Diagnostics) {
		values, diags = e.varFile(src, path)
		return diags
	}); diags.HasErrors() {
		return nil, diagnosticsError(diags, "")
	}
	return values, nil
}

// varFile evaluates a file of attributes, without blocks, references or functions.
func (e *evaluator) varFile(src []byte, path string) (map[string]string, hcl.Diagnostics) {
	if strings.EqualFold(filepath.Ext(path), ".json") {
		return jsonVarFile(src, path)
	}
	file, diags := hclfile.Parse(src, path, maxTokens)
	if diags.HasErrors() {
		return nil, diags
	}
	prepare(e, file.Body.(*hclsyntax.Body), src)
	attrs, diags := file.Body.JustAttributes()
	values := make(map[string]string, len(attrs))
	for name, attr := range attrs {
		value, d := attr.Expr.Value(nil)
		if diags = append(diags, d...); d.HasErrors() || value.IsNull() {
			continue
		}
		text, err := valueText(value)
		if err != nil {
			diags = append(diags, hclfile.Invalid(attr.Expr.Range(), "Invalid value", "The value of variable "+strconv.Quote(name)+" is invalid: "+err.Error()+"."))
			continue
		}
		if source := string(attr.Expr.Range().SliceBytes(src)); count(value) > 0 && utf8.ValidString(source) && hasTextNumbers(source) {
			text = source // JSON would have them in quotes
		}
		values[name] = text
	}
	return values, diags
}

func jsonVarFile(src []byte, path string) (map[string]string, hcl.Diagnostics) {
	fail := func(detail string) (map[string]string, hcl.Diagnostics) {
		return nil, hcl.Diagnostics{hclfile.Invalid(hcl.Range{Filename: path}, "Invalid JSON", detail+".")}
	}
	if err := textfile.Check(src); err != nil {
		return fail("Its " + err.Error())
	}
	var all map[string]json.RawMessage
	var syntax *json.SyntaxError
	if err := json.Unmarshal(src, &all); errors.As(err, &syntax) {
		line := 1 + bytes.Count(src[:max(syntax.Offset-1, 0)], []byte("\n"))
		return fail(fmt.Sprintf("Line %d: %v. JSON has no comments, trailing commas or NaN", line, err))
	} else if err != nil {
		return fail("The file must have an object of values: " + err.Error())
	}
	values := make(map[string]string, len(all))
	for name, raw := range all {
		if string(raw) == "null" {
			continue
		}
		text, err := jsonText(raw)
		if err != nil {
			return fail("The value of " + strconv.Quote(name) + " is invalid: " + err.Error())
		}
		values[name] = text
	}
	return values, nil
}

// jsonText is valueText for JSON, which has escapes that HCL lacks, such as "\/".
func jsonText(raw []byte) (string, error) {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return "", err
	}
	encoded, err := json.Marshal(value)
	const lost = string(utf8.RuneError)
	if bytes.Count(encoded, []byte(lost)) > bytes.Count(raw, []byte(lost))+bytes.Count(bytes.ToLower(raw), []byte(`\ufffd`)) {
		return "", errors.New(`it has half a character, from \ud800 to \udfff`)
	}
	if text, ok := value.(string); ok {
		return text, nil
	}
	return escapeTemplates(string(encoded)), err
}

// autoValues reads the files in the project's directory that set variables. All must be
// declared.
func (l *loader) autoValues(declared map[string]cty.Value) (map[string]string, hcl.Diagnostics) {
	all := make(map[string]string)
	var diags hcl.Diagnostics
	var files []string
	for _, pattern := range []string{"*.auto.wpvars", "*.auto.wpvars.json"} {
		found, _ := filepath.Glob(filepath.Join(escapeGlob(l.dir), pattern)) // the pattern is valid
		files = append(files, found...)
	}
	slices.Sort(files)
	for _, file := range files {
		at := hcl.Range{Filename: file}
		src, err := readText(file, textfile.Normalize)
		if err != nil {
			diags = append(diags, hclfile.Invalid(at, "Unreadable file", err.Error()+"."))
			continue
		}
		values, d := l.varFile(src, file)
		diags = append(diags, d...)
		for name, value := range values {
			if _, ok := declared[name]; !ok {
				diags = append(diags, hclfile.Invalid(at, "Undeclared variable", "The project file has no variable "+strconv.Quote(name)+"."))
			}
			all[name] = value
		}
	}
	return all, diags
}

// escapeGlob returns a pattern that matches only the path.
func escapeGlob(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

// valueText returns the text from which parseValue makes the same value: that of a string, a number
// or a boolean, otherwise a literal.
func valueText(value cty.Value) (string, error) {
	if value.IsNull() || !value.IsWhollyKnown() {
		return "", nil
	}
	if value.Type().IsPrimitiveType() {
		text, err := convert.Convert(value, cty.String)
		if err != nil {
			return "", err
		}
		return text.AsString(), nil
	}
	encoded, err := ctyjson.Marshal(value, value.Type())
	return escapeTemplates(string(encoded)), err
}

// escapeTemplates makes JSON a literal of the project file: there, strings are templates.
func escapeTemplates(json string) string {
	return strings.NewReplacer("${", "$${", "%{", "%%{").Replace(json)
}

// literal evaluates an expression without references and functions.
func (e *evaluator) literal(text string) (cty.Value, error) {
	tokens, _ := hclsyntax.LexExpression([]byte(text), "", hcl.InitialPos)
	if _, problem := hclfile.TooComplex(tokens, maxTokens); problem != "" {
		return cty.NilVal, errors.New("it " + problem)
	}
	expr, diags := hclsyntax.ParseExpression([]byte(text), "", hcl.InitialPos)
	if !diags.HasErrors() {
		prepare(e, expr, []byte(text))
		var value cty.Value
		if value, diags = e.meter.wrap(expr).Value(nil); !diags.HasErrors() {
			return value, nil
		}
	}
	return cty.NilVal, errors.New("it must be a literal such as [\"a\", \"b\"] or { a = 1 }")
}
