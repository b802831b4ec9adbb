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

// Text returns the text from which ParseValue makes the same value again. A string, a number or a boolean is its own
// text, and other values are written as literals. The text of a null or unknown value is empty.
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

// escapeTemplates turns JSON into an HCL literal with the same value. In HCL, strings are templates.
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
	if want == cty.Number && len(text) > hclfile.MaxNumber {
		return cty.NilVal, fmt.Errorf("a number may have at most %d characters", hclfile.MaxNumber)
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
	errNoLiteral := errors.New(`it must be a literal such as ["a", "b"] or { a = 1 }`)
	if diags.HasErrors() {
		return cty.NilVal, errNoLiteral
	}
	e.prepare(expr, []byte(text))
	value, diags := e.meter.wrap(expr).Value(nil)
	if diags.HasErrors() {
		return cty.NilVal, errNoLiteral
	}
	return value, nil
}

// VarFile evaluates src, the content of a variable file, and returns the Text of each value that is not null.
// The file is JSON if path ends in .json. Otherwise it is HCL attributes, without blocks, references or functions.
func (e *Evaluator) VarFile(src []byte, path string) (map[string]string, hcl.Diagnostics) {
	if strings.EqualFold(filepath.Ext(path), ".json") {
		return jsonVarFile(src, path)
	}
	file, diags := hclfile.Parse(src, path, MaxTokens)
	if diags.HasErrors() {
		return nil, diags
	}
	e.prepare(file.Body.(*hclsyntax.Body), src)
	attrs, diags := file.Body.JustAttributes()
	values := make(map[string]string, len(attrs))
	for name, attr := range attrs {
		value, d := attr.Expr.Value(nil)
		diags = append(diags, d...)
		if d.HasErrors() || value.IsNull() {
			continue
		}
		text, err := Text(value)
		if err != nil {
			diags = append(diags, hclfile.Invalid(attr.Expr.Range(), "Invalid value",
				"The value of variable "+strconv.Quote(name)+" is invalid: "+err.Error()+"."))
			continue
		}
		// Text would put numbers such as 1.10 in quotes, and operators could no longer get them as numbers.
		source := string(attr.Expr.Range().SliceBytes(src))
		if countElements(value) > 0 && utf8.ValidString(source) && hasTextNumbers(source) {
			text = source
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
	err := json.Unmarshal(src, &all)
	if errors.As(err, &syntax) {
		line := 1 + bytes.Count(src[:max(syntax.Offset-1, 0)], []byte("\n"))
		return fail(fmt.Sprintf("Line %d: %v. JSON has no comments, trailing commas or NaN", line, err))
	}
	if err != nil {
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

// jsonText is like Text, for a JSON value. It encodes the value again, because JSON has escapes that HCL lacks,
// such as "\/".
func jsonText(raw []byte) (string, error) {
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		return "", err
	}
	encoded, err := json.Marshal(value)
	// The decoder silently turns half of a surrogate pair into U+FFFD, the replacement character.
	replacement := []byte(string(utf8.RuneError))
	inSource := bytes.Count(raw, replacement) + bytes.Count(bytes.ToLower(raw), []byte(`\ufffd`))
	if bytes.Count(encoded, replacement) > inSource {
		return "", errors.New(`it has half a character, from \ud800 to \udfff`)
	}
	if text, ok := value.(string); ok {
		return text, nil
	}
	return escapeTemplates(string(encoded)), err
}
