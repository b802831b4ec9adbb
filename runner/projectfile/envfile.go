package projectfile

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/envfile"
	"waypoint/internal/hclfile"
)

// readEnvFile returns the variables of a .env file, whose references may mean outer ones.
func readEnvFile(e *evaluator, name string, outer func(string) (string, bool)) (map[string]string, error) {
	raw, err := readRegular(e.path(name))
	if err != nil {
		return nil, err
	}
	e.needs = append(e.needs, e.path(name))
	entries, err := envfile.Parse(raw, outer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	e.meter.spend(int64(len(raw)))
	values := map[string]string{}
	for _, entry := range entries {
		if !entry.NoValue {
			values[entry.Name] = entry.Value
		}
	}
	return values, nil
}

// envFileFunction returns the function "envfile".
func envFileFunction(e *evaluator) function.Function {
	return function.New(&function.Spec{
		Description: "Returns the variables of a .env file as a map. References in it mean those in vars, or earlier lines.",
		Params:      []function.Parameter{{Name: "path", Type: cty.String}},
		VarParam:    &function.Parameter{Name: "vars", Type: cty.Map(cty.String)},
		Type:        function.StaticReturnType(cty.Map(cty.String)),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			outer := map[string]string{}
			for _, vars := range args[1:] {
				if !vars.IsWhollyKnown() {
					return cty.UnknownVal(cty.Map(cty.String)), nil
				}
				for name, value := range vars.AsValueMap() {
					if !value.IsNull() {
						outer[name] = value.AsString()
					}
				}
			}
			texts, err := readEnvFile(e, args[0].AsString(), func(name string) (string, bool) {
				value, ok := outer[name]
				return value, ok
			})
			if len(texts) == 0 {
				return cty.MapValEmpty(cty.String), err
			}
			values := map[string]cty.Value{}
			for name, text := range texts {
				values[name] = cty.StringVal(text)
			}
			return cty.MapVal(values), nil
		},
	})
}

// fromEnvFile returns the value that a variable has in its env_file, which need not exist.
func fromEnvFile(l *loader, block variableBlock) (text string, ok bool, diags hcl.Diagnostics) {
	if block.EnvFile == "" {
		return "", false, nil
	}
	values, known := l.envFiles[block.EnvFile]
	if !known {
		var err error
		values, err = readEnvFile(l.evaluator, block.EnvFile, func(name string) (string, bool) { return lookupEnv(l.options.Environ, []string{name}) })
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
