package projectfile

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"waypoint/internal/hclfile"
)

// variables returns the value of every declared variable. Of several, the last one counts: the
// default, env, the cluster's, *.auto.wpvars, and those of the options. It also collects the secrets.
func (l *loader) variables(blocks []variableBlock) (map[string]cty.Value, hcl.Diagnostics) {
	values := make(map[string]cty.Value, len(blocks))
	for _, block := range blocks {
		values[block.Name] = cty.NilVal
	}
	given, diags := l.autoValues(values)
	maps.Copy(given, l.options.Given)
	for _, name := range slices.Sorted(maps.Keys(l.options.Given)) {
		if _, ok := values[name]; !ok {
			diags = append(diags, &hcl.Diagnostic{Severity: hcl.DiagError, Summary: "Undeclared variable",
				Detail: "The file has no variable " + strconv.Quote(name) + "."})
		}
	}
	for name, value := range l.options.Stored {
		if _, ok := values[name]; !ok {
			l.project.Secrets[name] = value // a plugin may know it by its name
		}
	}
	var secret []string
	for _, block := range blocks {
		if values[block.Name] != cty.NilVal {
			diags = append(diags, hclfile.Invalid(block.Range, "Duplicate variable", "This file already has a variable named "+strconv.Quote(block.Name)+"."))
			continue
		}
		stored, isStored := l.options.Stored[block.Name]
		text, ok := given[block.Name]
		if !ok {
			text, ok = stored, isStored
		}
		if !ok {
			text, ok = lookupEnv(l.options.Environ, block.Env)
		}
		if !ok {
			var d hcl.Diagnostics
			text, ok, d = fromEnvFile(l, block)
			diags = append(diags, d...)
		}
		if ok {
			given[block.Name] = text
		}
		value, d := l.variable(block, text, ok)
		l.meter.spend(costOf(value)) // text may have become a number with many digits
		values[block.Name] = value
		diags = append(diags, d...)
		if sensitive := block.Sensitive; sensitive != nil && *sensitive || sensitive == nil && isStored {
			secret = append(secret, block.Name)
		}
	}
	values = withText(l, blocks, values, given)
	for _, name := range secret {
		addSecrets(l.project.Secrets, name, values[name])
	}
	return values, diags
}

// lookupEnv returns the first of the environment variables that is not empty.
func lookupEnv(environ, names []string) (value string, ok bool) {
	for _, name := range names {
		for _, entry := range environ {
			if value, ok := strings.CutPrefix(entry, name+"="); ok && value != "" {
				return value, true
			}
		}
	}
	return "", false
}

// addSecrets adds a value, and the strings in it, to secrets.
func addSecrets(secrets map[string]string, name string, value cty.Value) {
	text, err := valueText(value)
	if err != nil || text == "" {
		return
	}
	secrets[name] = text
	if !value.CanIterateElements() {
		return
	}
	for it := value.ElementIterator(); it.Next(); {
		key, element := it.Element()
		if key, err := convert.Convert(key, cty.String); err == nil {
			addSecrets(secrets, name+"."+key.AsString(), element)
		}
	}
}

// variable returns the value of a variable: the given text converted to its type, or the
// default.
func (l *loader) variable(block variableBlock, text string, given bool) (cty.Value, hcl.Diagnostics) {
	value, want, diags := block.declared(l.root(l.options.Workspace))
	if diags.HasErrors() {
		return cty.DynamicVal, diags
	}
	missing := ""
	switch {
	case given:
	case block.Default == nil:
		missing = "has no default"
	case !value.IsWhollyKnown():
		missing = "has a default in another system, which this version cannot read"
	default:
		return value, nil
	}
	if missing != "" && l.options.Placeholders {
		l.project.Missing = append(l.project.Missing, block.Name)
		value = placeholder(want, l.accessed[block.Name])
		l.meter.spend(costOf(value)) // lists in lists share their elements, so it can be huge
		return value, nil
	}
	if missing != "" {
		return cty.DynamicVal, hcl.Diagnostics{hclfile.Invalid(block.Range, "Missing value", "Variable "+strconv.Quote(block.Name)+" "+missing+". Set it with -var "+
			block.Name+"=..., -var-file, "+EnvPrefix+block.Name+" or \"waypoint project apply -var\".")}
	}
	like := value.Type()
	if like == cty.DynamicPseudoType && len(l.accessed[block.Name]) > 0 {
		like = cty.EmptyObject // a string has neither attributes nor elements
	}
	converted, err := l.parseValue(text, like, want)
	if err != nil {
		return cty.DynamicVal, hcl.Diagnostics{hclfile.Invalid(block.Range, "Invalid value", "The value given for variable "+
			strconv.Quote(block.Name)+" does not match its type: "+err.Error()+".")}
	}
	return converted, nil
}

// declared returns the default of a variable (null without one) and the type of its values.
func (b *variableBlock) declared(scope *hcl.EvalContext) (def cty.Value, want cty.Type, diags hcl.Diagnostics) {
	def, want = cty.NullVal(cty.DynamicPseudoType), cty.DynamicPseudoType
	if b.Type != nil {
		if declared, d := b.Type.Value(nil); d.HasErrors() || !declared.IsNull() {
			want, diags = typeexpr.TypeConstraint(b.Type)
		}
	}
	if b.Default == nil || diags.HasErrors() {
		return def, want, diags
	}
	scope = scope.NewChild()
	scope.Functions = dynamicFunctions(cty.DynamicPseudoType)
	def, diags = b.Default.Expr.Value(scope)
	if diags.HasErrors() {
		return def, want, diags
	}
	converted, err := convert.Convert(def, want)
	if err != nil {
		return def, want, hcl.Diagnostics{hclfile.Invalid(b.Default.Expr.Range(), "Invalid default",
			"The default of variable "+strconv.Quote(b.Name)+" does not match its type: "+err.Error()+".")}
	}
	if want == cty.DynamicPseudoType && def.Type().IsPrimitiveType() {
		want = def.Type()
	}
	return converted, want, nil
}

// parseValue converts text to a type: as it is to a string, a number or a boolean, otherwise as an
// expression. Without a type, that of the default decides.
func (e *evaluator) parseValue(text string, def, want cty.Type) (cty.Value, error) {
	value := cty.StringVal(text)
	if literal := want; !literal.IsPrimitiveType() && (literal != cty.DynamicPseudoType || !def.IsPrimitiveType() && def != cty.DynamicPseudoType) {
		var err error
		if value, err = e.literal(text); err != nil {
			return value, err
		}
	}
	return convert.Convert(value, want)
}
