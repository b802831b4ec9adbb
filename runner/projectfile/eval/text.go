package eval

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	ctyjson "github.com/zclconf/go-cty/cty/json"

	"waypoint/internal/hclfile"
	"waypoint/internal/textfile"
)

// Text returns the text from which ParseValue makes the same value: that of a string, a number
// or a boolean, otherwise a literal.
func Text(value cty.Value) (string, error) {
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

// ParseValue converts the text that was given for the variable with this name to the type want. The text of a string,
// a number or a boolean is taken as it is; any other text must be a literal, such as ["a", "b"]. If want is any type,
// the type of the variable's default decides, or else the way in which the project file uses the variable.
func (e *Evaluator) ParseValue(name, text string, defaultType, want cty.Type) (cty.Value, error) {
	shape := want
	if shape == cty.DynamicPseudoType {
		shape = defaultType
	}
	isLiteral := !shape.IsPrimitiveType()
	if shape == cty.DynamicPseudoType {
		// A string has neither attributes nor elements that the file could read.
		isLiteral = len(e.accessed[name]) > 0
	}
	if !isLiteral {
		return convert.Convert(cty.StringVal(text), want)
	}
	value, err := e.literal(text)
	if err != nil {
		return value, err
	}
	return convert.Convert(value, want)
}

// literal evaluates an expression without references and functions.
func (e *Evaluator) literal(text string) (cty.Value, error) {
	tokens, _ := hclsyntax.LexExpression([]byte(text), "", hcl.InitialPos)
	if _, problem := hclfile.TooComplex(tokens, MaxTokens); problem != "" {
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

// VarFile evaluates a file of attributes, without blocks, references or functions.
func (e *Evaluator) VarFile(src []byte, path string) (map[string]string, hcl.Diagnostics) {
	if strings.EqualFold(filepath.Ext(path), ".json") {
		return jsonVarFile(src, path)
	}
	file, diags := hclfile.Parse(src, path, MaxTokens)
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
		text, err := Text(value)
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

// jsonText is Text for JSON, which has escapes that HCL lacks, such as "\/".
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
