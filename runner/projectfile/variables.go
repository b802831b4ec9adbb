package projectfile

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/ext/typeexpr"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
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
	var variables []eval.Variable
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
		variable, d := l.variable(block, text, ok)
		l.evaluator.Charge(variable.Value) // text may have become a number with many digits
		values[block.Name] = variable.Value
		variables = append(variables, variable)
		diags = append(diags, d...)
		if sensitive := block.Sensitive; sensitive != nil && *sensitive || sensitive == nil && isStored {
			secret = append(secret, block.Name)
		}
	}
	values = l.evaluator.KeepNumberTexts(variables, l.evaluator.Root(l.options.Workspace))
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
	text, err := eval.Text(value)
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

// variable evaluates a variable. If it is given a text, its value is that text converted to the variable's type.
// Otherwise its value is the default or, failing that, a placeholder if the options allow one.
func (l *loader) variable(block variableBlock, text string, isGiven bool) (eval.Variable, hcl.Diagnostics) {
	variable := eval.Variable{Name: block.Name, Value: cty.DynamicVal, Text: text, IsGiven: isGiven}
	defaultValue, want, diags := block.declared(l.evaluator.Root(l.options.Workspace))
	if diags.HasErrors() {
		return variable, diags
	}
	variable.Type = want

	if isGiven {
		value, err := l.evaluator.ParseValue(block.Name, text, defaultValue.Type(), want)
		if err != nil {
			return variable, hcl.Diagnostics{hclfile.Invalid(block.Range, "Invalid value",
				"The value given for variable "+strconv.Quote(block.Name)+" does not match its type: "+err.Error()+".")}
		}
		variable.Value = value
		return variable, nil
	}
	if block.Default != nil && defaultValue.IsWhollyKnown() {
		variable.Value = defaultValue
		return variable, nil
	}
	if l.options.Placeholders {
		l.project.Missing = append(l.project.Missing, block.Name)
		variable.Value = l.evaluator.Placeholder(block.Name, want)
		return variable, nil
	}

	problem := "has no default"
	if block.Default != nil {
		problem = "has a default in another system, which this version cannot read"
	}
	advice := "Set it with -var " + block.Name + "=..., -var-file, " + EnvPrefix + block.Name +
		` or "waypoint project apply -var".`
	return variable, hcl.Diagnostics{hclfile.Invalid(block.Range, "Missing value",
		"Variable "+strconv.Quote(block.Name)+" "+problem+". "+advice)}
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
	scope.Functions = eval.DynamicFunctions(cty.DynamicPseudoType)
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

// fromEnvFile returns the value that a variable has in its env_file, which need not exist.
func fromEnvFile(l *loader, block variableBlock) (text string, ok bool, diags hcl.Diagnostics) {
	if block.EnvFile == "" {
		return "", false, nil
	}
	values, known := l.envFiles[block.EnvFile]
	if !known {
		var err error
		values, err = l.evaluator.ReadEnvFile(block.EnvFile, func(name string) (string, bool) { return lookupEnv(l.options.Environ, []string{name}) })
		if l.envFiles[block.EnvFile] = values; err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", false, hcl.Diagnostics{hclfile.Invalid(block.Range, "Unreadable file", err.Error()+".")}
		}
	}
	for _, name := range append(block.Env, block.Name) {
		if text, ok = values[name]; ok {
			break
		}
	}
	return text, ok, nil
}
