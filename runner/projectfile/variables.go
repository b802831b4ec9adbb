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

// variables returns the value of every declared variable, and adds the sensitive ones to the project's secrets.
// Of these sources, the last that has a value wins: the default or the provider, env_file, env, the values that the
// cluster stores, *.auto.wpvars, and the given values of the options.
func (l *loader) variables(root *rootBlock) (map[string]cty.Value, hcl.Diagnostics) {
	blocks := root.Variables
	values := make(map[string]cty.Value, len(blocks))
	for _, block := range blocks {
		values[block.Name] = cty.NilVal
	}
	given, diags := l.autoValues(values)
	maps.Copy(given, l.options.Given)
	for _, name := range slices.Sorted(maps.Keys(l.options.Given)) {
		if _, ok := values[name]; !ok {
			diags = append(diags, &hcl.Diagnostic{
				Severity: hcl.DiagError,
				Summary:  "Undeclared variable",
				Detail:   "The file has no variable " + strconv.Quote(name) + ".",
			})
		}
	}
	for name, value := range l.options.Stored {
		if _, ok := values[name]; !ok {
			l.project.Secrets[name] = value // The file does not declare the variable, but a plugin may read it by name.
		}
	}
	texts, d := l.texts(blocks, given)
	diags = append(diags, d...)
	diags = append(diags, l.checkWithheld(blocks, given)...)
	if !diags.HasErrors() { // A file with mistakes runs no command and records no secret.
		diags = append(diags, l.provide(blocks, texts)...)
	}
	if !diags.HasErrors() {
		diags = append(diags, l.provideURLs(root, texts)...)
	}
	var variables []eval.Variable
	for _, block := range blocks {
		text, isGiven := texts[block.Name]
		variable, d := l.variable(block, text, isGiven)
		l.evaluator.Charge(variable.Value) // A short text may have become a number with many digits.
		variables = append(variables, variable)
		diags = append(diags, d...)
	}
	values = l.evaluator.KeepNumberTexts(variables, l.evaluator.Root(l.options.Workspace))
	for _, block := range blocks {
		if l.isSensitive(block) {
			addSecrets(l.project.Secrets, block.Name, values[block.Name])
		}
	}
	if l.options.Provider != nil {
		l.options.Provider.Hide(slices.Collect(maps.Values(l.project.Secrets))...)
	}
	return values, diags
}

func (l *loader) isSensitive(block variableBlock) bool {
	if block.Sensitive != nil {
		return *block.Sensitive
	}
	_, isStored := l.options.Stored[block.Name]
	return isStored || block.isSecret()
}

// texts returns the result of textOf for each variable that has one, by name.
func (l *loader) texts(blocks []variableBlock, given map[string]string) (map[string]string, hcl.Diagnostics) {
	var diags hcl.Diagnostics
	texts := map[string]string{}
	declared := map[string]bool{}
	for _, block := range blocks {
		if declared[block.Name] {
			diags = append(diags, hclfile.Invalid(block.Range, "Duplicate variable",
				"This file already has a variable named "+strconv.Quote(block.Name)+"."))
			continue
		}
		declared[block.Name] = true
		text, isGiven, d := l.textOf(block, given)
		diags = append(diags, d...)
		if isGiven {
			texts[block.Name] = text
		}
	}
	return texts, diags
}

// textOf returns the text that the strongest source has for a variable, and false if no source has one.
func (l *loader) textOf(block variableBlock, given map[string]string) (string, bool, hcl.Diagnostics) {
	if text, ok := given[block.Name]; ok {
		return text, true, nil
	}
	if text, ok := l.options.Stored[block.Name]; ok {
		return text, true, nil
	}
	if text, ok := lookupEnv(l.options.Environ, block.Env); ok {
		return text, true, nil
	}
	if err := l.options.Limit.checkSources(block, l.evaluator); err != nil {
		return "", false, hcl.Diagnostics{block.invalid("Forbidden value", err)}
	}
	return l.fromEnvFile(block)
}

// lookupEnv returns the value of the first of the named environment variables that is not empty.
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
	if block.isProvided() { // No job evaluates the file, or the provider has failed, which is reported already.
		variable.Value = l.evaluator.Placeholder(block.Name, want)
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
	if l.options.PreviewRoot != "" {
		advice = "A preview gets only values that are meant for previews: " + PreviewRemedy(block.Name) + "."
	}
	return variable, hcl.Diagnostics{hclfile.Invalid(block.Range, "Missing value",
		"Variable "+strconv.Quote(block.Name)+" "+problem+". "+advice)}
}

// declared returns the default of a variable, which is null if it has none, and the type that its values must have.
func (b *variableBlock) declared(scope *hcl.EvalContext) (def cty.Value, want cty.Type, diags hcl.Diagnostics) {
	def = cty.NullVal(cty.DynamicPseudoType)
	want = cty.DynamicPseudoType
	if b.Type != nil {
		// For a missing attribute, gohcl sets an expression that is null. A type such as string is no valid value.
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
func (l *loader) fromEnvFile(block variableBlock) (text string, ok bool, diags hcl.Diagnostics) {
	// For a preview, a file of the runner's machine counts as missing.
	if block.EnvFile == "" || l.evaluator.CheckPath(l.evaluator.Path(block.EnvFile)) != nil {
		return "", false, nil
	}
	values, wasRead := l.envFiles[block.EnvFile]
	if !wasRead {
		fromEnviron := func(name string) (string, bool) { return lookupEnv(l.options.Environ, []string{name}) }
		var err error
		values, err = l.evaluator.ReadEnvFile(block.EnvFile, fromEnviron)
		l.envFiles[block.EnvFile] = values // An unreadable file is remembered too, so that it is reported only once.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", false, hcl.Diagnostics{hclfile.Invalid(block.Range, "Unreadable file", err.Error()+".")}
		}
	}
	for _, name := range append(block.Env, block.Name) {
		if text, ok := values[name]; ok {
			return text, true, nil
		}
	}
	return "", false, nil
}
