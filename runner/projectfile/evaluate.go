package projectfile

import (
	"maps"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/compose"
)

// evaluator evaluates the expressions of a project file and of what it refers to. It
// bounds their time and memory, because the author of a file is not always the user of the
// machine.
type evaluator struct {
	dir      string // of the project file
	commit   *Commit
	now      time.Time
	meter    *meter
	numbers  numberTexts
	accessed map[string]accesses // of the project file's variables
	rendered *renderedFiles
	common   map[string]function.Function // for all expressions

	translation *compose.Translation // that is evaluated in place of a project file; nil: none
	needs       []string             // see Project.Needs
}

func newEvaluator(dir string, commit *Commit) *evaluator {
	e := &evaluator{dir: dir, commit: commit, now: time.Now().UTC(), meter: &meter{}, rendered: &renderedFiles{}}
	e.numbers.defaults, e.numbers.sources = map[string]string{}, map[string]string{}
	e.common = e.functions()
	return e
}

// root returns the scope in which the name of the project is evaluated. It has no
// functions that write files.
func (e *evaluator) root(workspace string) *hcl.EvalContext {
	return &hcl.EvalContext{
		Variables: map[string]cty.Value{
			"path":      object("project", e.dir, "pwd", e.dir),
			"workspace": object("name", workspace),
		},
		Functions: e.common,
	}
}

// scope returns a scope inside another one, with more variables. Templates that are used in
// it see the same variables.
func (e *evaluator) scope(parent *hcl.EvalContext, variables map[string]cty.Value) *hcl.EvalContext {
	child := parent.NewChild()
	child.Variables = maps.Clone(variables)
	if child.Variables == nil {
		child.Variables = map[string]cty.Value{} // otherwise expressions without variables are errors
	}
	child.Functions = e.templateFunctions(child, 0)
	return child
}

// object returns an object of strings from names and values.
func object(pairs ...string) cty.Value {
	attrs := make(map[string]cty.Value, len(pairs)/2)
	for i := 0; i < len(pairs); i += 2 {
		attrs[pairs[i]] = cty.StringVal(pairs[i+1])
	}
	return cty.ObjectVal(attrs)
}

// stringMap is the value of an attribute that is a map of strings.
type stringMap struct {
	texts   map[string]string
	at      map[string]hcl.Range // positions of the values
	unknown map[string]bool      // values that are known only while an app runs
}

// stringMap evaluates a map of strings. It leaves out null values.
func (e *evaluator) stringMap(expr hcl.Expression, scope *hcl.EvalContext) (stringMap, hcl.Diagnostics) {
	m := stringMap{texts: map[string]string{}, at: map[string]hcl.Range{}, unknown: map[string]bool{}}
	value, diags := expr.Value(scope)
	if diags.HasErrors() || value.IsNull() {
		return m, diags
	}
	if !value.IsWhollyKnown() && !value.CanIterateElements() || !value.Type().IsObjectType() && !value.Type().IsMapType() {
		return m, hcl.Diagnostics{hclfile.Invalid(expr.Range(), "Invalid value", "This must be a map of strings, such as { NAME = \"value\" }.")}
	}
	pairs, _ := hcl.ExprMap(expr) // none if it is no literal map
	for _, pair := range pairs {
		if key, d := pair.Key.Value(scope); !d.HasErrors() && key.Type() == cty.String && key.IsKnown() && !key.IsNull() {
			m.at[key.AsString()] = pair.Value.Range()
		}
	}
	for it := value.ElementIterator(); it.Next(); {
		key, element := it.Element()
		name := key.AsString()
		if _, ok := m.at[name]; !ok {
			m.at[name] = expr.Range()
		}
		text, err := convert.Convert(element, cty.String)
		switch {
		case err != nil:
			diags = append(diags, hclfile.Invalid(m.at[name], "Invalid value", "The value of "+strconv.Quote(name)+" must be a string, a number or a boolean."))
		case !text.IsKnown():
			m.unknown[name] = true
		case !text.IsNull():
			m.texts[name] = text.AsString()
		}
	}
	return m, diags
}

// boolValue evaluates an attribute that is true or false. It returns otherwise if it is not set.
func boolValue(expr hcl.Expression, scope *hcl.EvalContext, otherwise bool) (bool, hcl.Diagnostics) {
	value, diags := expr.Value(scope)
	if diags.HasErrors() || value.IsNull() {
		return otherwise, diags
	}
	value, err := convert.Convert(value, cty.Bool)
	if err != nil || !value.IsKnown() {
		return otherwise, hcl.Diagnostics{hclfile.Invalid(expr.Range(), "Invalid value", "This must be true or false.")}
	}
	return value.True(), nil
}

// path returns the absolute path of one that may be relative to the project's directory.
func (e *evaluator) path(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(e.dir, name)
}
