package projectfile

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/zclconf/go-cty/cty"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
)

type (
	// configBlock is the app's configuration, which instances get from the cluster. Variables that are set with "waypoint config
	// set -app" override it. At the top level of the file it applies to all apps.
	configBlock struct {
		Env      mapExpr `hcl:"env,optional"`      // environment variables
		FileMap  mapExpr `hcl:"file,optional"`     // contents of files, by absolute path
		Internal mapExpr `hcl:"internal,optional"` // values that env and file can use as config.internal.NAME

		Reload                string    `hcl:"reload,optional"` // what instances do when their configuration changes: "restart" (default), "signal", or "next-start" for nothing
		ReloadRange           hcl.Range `hcl:"reload,attr_value_range"`
		Signal                string    `hcl:"signal,optional"` // for reload = "signal", such as "HUP"
		SignalRange           hcl.Range `hcl:"signal,attr_value_range"`
		MaxUnavailable        string    `hcl:"max_unavailable,optional"` // instances that may restart at a time, such as 2 or "25%" (default)
		MaxUnavailableRange   hcl.Range `hcl:"max_unavailable,attr_value_range"`
		FileChangeSignal      string    `hcl:"file_change_signal,optional"` // the same as reload = "signal" and signal
		FileChangeSignalRange hcl.Range `hcl:"file_change_signal,attr_value_range"`

		Files      []fileBlock   `hcl:"file,block"`
		Workspaces []scopedBlock `hcl:"workspace,block"` // env, file and internal for the workspace with this name
		Selectors  []namedBlock  `hcl:"label,block"`     // not supported; use a workspace block
	}
	// fileBlock is a file of which more than the content is set.
	fileBlock struct {
		Path       string    `hcl:"path,label"`
		PathRange  hcl.Range `hcl:"path,label_range"`
		Content    textExpr  `hcl:"content"`       // the text of the file
		Name       string    `hcl:"name,optional"` // of the variable that holds it; default: its path in upper case, as in ETC_APP_CONF
		Mode       string    `hcl:"mode,optional"` // octal permissions; default: "0600"
		ModeRange  hcl.Range `hcl:"mode,attr_value_range"`
		Owner      string    `hcl:"owner,optional"` // "user", "user:group" or ":group"; default: the entrypoint's user
		OwnerRange hcl.Range `hcl:"owner,attr_value_range"`
	}
)

// envName matches the variable names that the cluster accepts, such as Elasticsearch's "discovery.type".
var envName = regexp.MustCompile(`^[a-zA-Z0-9_][a-zA-Z0-9_.:-]*$`)

// variableName matches those that shells accept too.
var variableName = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*$`)

// ValidEnvName reports whether the cluster accepts a name for a variable of an app.
func ValidEnvName(name string) bool { return envName.MatchString(name) }

// ValidFilePath reports whether an app can have a file at this path: absolute, clean
// and not the root directory. Servers check more.
func ValidFilePath(name string) bool {
	return path.IsAbs(name) && path.Clean(name) == name && name != "/"
}

// ParseFileMode parses octal permission bits with or without a leading 0. It returns
// false unless they are from 1 to 0777.
func ParseFileMode(text string) (uint32, bool) {
	mode, err := strconv.ParseUint(text, 8, 32)
	return uint32(mode), err == nil && mode >= 1 && mode <= 0o777
}

// FileVariable returns the default name of the variable for a file: its path in upper
// case, with "_" for characters that a name cannot have.
func FileVariable(path string) string {
	name := strings.Map(func(r rune) rune {
		if variableName.MatchString("_" + string(r)) {
			return r
		}
		return '_'
	}, strings.ToUpper(strings.TrimPrefix(path, "/")))
	if !variableName.MatchString(name) {
		return "_" + name // the path begins with a digit
	}
	return name
}

// config merges a block's variables into the app's. A variable replaces the one with the
// same name, and a file also the one with the same path.
func (l *loader) config(app *App, block *configBlock, scope *hcl.EvalContext) hcl.Diagnostics {
	if block == nil {
		return nil
	}
	inner, diags := l.withInternal(app, block, scope)
	env, d := evaluateMap(block.Env, inner)
	diags = append(append(diags, d...), checkEnv(env)...)
	files, d := l.files(app, block, env.texts, inner)
	diags = append(diags, d...)
	app.Files = slices.DeleteFunc(app.Files, func(old File) bool {
		_, inEnv := env.texts[old.Name]
		return inEnv || slices.ContainsFunc(files, func(f File) bool { return f.Name == old.Name || f.Path == old.Path })
	})
	for _, file := range files {
		delete(app.Env, file.Name)
	}
	maps.Copy(app.Env, env.texts)
	app.keepDynamic(env, l.dir)
	app.Files = append(app.Files, files...)
	slices.SortFunc(app.Files, func(x, y File) int { return strings.Compare(x.Name, y.Name) })
	for _, selector := range block.Selectors {
		app.lacks(selector.Range, l.dir, "Labels cannot select configuration: use a workspace block.")
	}
	return append(diags, override(l, app, block.Workspaces, scope, func(target *App, other *configBlock, inner *hcl.EvalContext) hcl.Diagnostics {
		return append(noPolicy(other), l.config(target, other, inner)...)
	})...)
}

// checkEnv reports the variables that the cluster would refuse after the build.
func checkEnv(env stringMap) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for _, name := range slices.Sorted(maps.Keys(env.texts)) {
		if !envName.MatchString(name) {
			diags = append(diags, hclfile.Invalid(env.at[name], "Invalid name", "The variable name "+strconv.Quote(name)+
				` must begin with a letter, a digit or "_", and may also contain ".", ":" and "-".`))
		}
		if strings.ContainsRune(env.texts[name], 0) {
			diags = append(diags, hclfile.Invalid(env.at[name], "Invalid value", "The value of "+strconv.Quote(name)+" has a NUL byte, which variables cannot have: use base64encode, or a file."))
		}
	}
	return diags
}

// withInternal returns the scope for the values of a config block.
func (l *loader) withInternal(app *App, block *configBlock, scope *hcl.EvalContext) (*hcl.EvalContext, hcl.Diagnostics) {
	scope = l.evaluator.Scope(scope, nil)
	maps.Copy(scope.Functions, eval.DynamicFunctions(cty.String))
	internal, diags := evaluateMap(block.Internal, scope)
	values := make(map[string]cty.Value, len(internal.texts))
	for name, value := range internal.texts {
		values[name] = cty.StringVal(value)
	}
	for name := range internal.unknown {
		values[name] = cty.UnknownVal(cty.String)
	}
	scope.Variables["config"] = cty.ObjectVal(map[string]cty.Value{"internal": cty.ObjectVal(values)})
	return scope, diags
}

// files evaluates a block's files. Names and paths must be unique.
func (l *loader) files(app *App, block *configBlock, env map[string]string, scope *hcl.EvalContext) ([]File, hcl.Diagnostics) {
	byPath, diags := evaluateMap(block.FileMap, scope)
	app.keepDynamic(byPath, l.dir)
	var files []File
	add := func(file File, at hcl.Range) {
		if _, inEnv := env[file.Name]; inEnv {
			diags = append(diags, hclfile.Invalid(at, "Duplicate variable",
				"The variable "+strconv.Quote(file.Name)+" is already in env. Set another name for this file."))
		}
		for _, other := range files {
			switch {
			case other.Path == file.Path:
				diags = append(diags, hclfile.Invalid(at, "Duplicate file", "This block already has a file "+strconv.Quote(file.Path)+"."))
			case other.Name == file.Name:
				diags = append(diags, hclfile.Invalid(at, "Duplicate variable", "The file "+strconv.Quote(other.Path)+" in this block already uses the variable "+
					strconv.Quote(file.Name)+". Set another name for this file."))
			}
		}
		files = append(files, file)
	}
	for _, name := range slices.Sorted(maps.Keys(byPath.texts)) {
		if at := byPath.at[name]; path.IsAbs(name) {
			add(File{Name: FileVariable(name), Path: path.Clean(name), Content: byPath.texts[name]}, at)
		} else {
			app.lacks(at, l.dir, "The file "+strconv.Quote(name)+" needs an absolute path: files cannot be relative to the app's working directory.")
		}
	}
	for _, b := range block.Files {
		file, d := l.file(app, b, scope)
		diags = append(diags, d...)
		add(file, b.PathRange)
	}
	return files, diags
}

func (l *loader) file(app *App, b fileBlock, scope *hcl.EvalContext) (File, hcl.Diagnostics) {
	file := File{Name: b.Name, Path: b.Path, Owner: b.Owner}
	var diags hcl.Diagnostics
	if content, d := b.Content.Value(scope); !d.HasErrors() && !content.IsKnown() {
		app.lacks(b.Content.Range(), l.dir, dynamicValue)
	} else {
		diags = append(diags, require(b.Content, "content", scope, &file.Content)...)
	}
	if !ValidFilePath(b.Path) {
		diags = append(diags, hclfile.Invalid(b.PathRange, "Invalid path",
			"The path "+strconv.Quote(b.Path)+" must be absolute, without \"..\", \".\", \"//\" or a trailing \"/\"."))
	}
	if file.Name == "" {
		file.Name = FileVariable(b.Path)
	}
	if !variableName.MatchString(file.Name) {
		diags = append(diags, hclfile.Invalid(b.PathRange, "Invalid name", "The variable name "+strconv.Quote(file.Name)+
			" must begin with a letter or \"_\" and contain only letters, digits and \"_\"."))
	}
	if !fileOwner.MatchString(b.Owner) {
		diags = append(diags, hclfile.Invalid(b.OwnerRange, "Invalid owner", "The owner "+strconv.Quote(b.Owner)+` must be "user", "user:group" or ":group", with names or numbers.`))
	}
	if b.Mode != "" {
		mode, ok := ParseFileMode(b.Mode)
		if !ok {
			diags = append(diags, hclfile.Invalid(b.ModeRange, "Invalid mode", "The mode "+strconv.Quote(b.Mode)+" must be octal permissions such as \"0640\"."))
		}
		file.Mode = mode
	}
	return file, diags
}
