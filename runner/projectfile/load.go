package projectfile

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/runner/projectfile/eval"
)

// diagnosticsError returns the errors of a project file. Their paths are relative to dir.
func diagnosticsError(diags hcl.Diagnostics, dir string) error {
	return errs.New(errs.Invalid, "%w", hclfile.MistakesOf(diags, FileName, dir))
}

// loader evaluates a project file for one workspace.
type loader struct {
	evaluator *eval.Evaluator
	dir       string // the absolute path of the project's directory
	path      string // the name of the file in positions
	options   Options
	project   *Project

	// translation is evaluated in place of a project file. It is nil unless the project consists of Compose files.
	translation *compose.Translation
	// envFiles has the variables of each env_file that has been read, by the name of the file.
	envFiles map[string]map[string]string
}

// newLoader returns a loader for the file at path, and its content.
func newLoader(path string, options Options) (*loader, []byte, error) {
	if options.Workspace == "" {
		options.Workspace = DefaultWorkspace
	}
	start := func(dir, path string) *loader {
		evaluator := eval.New(dir, options.Commit)
		project := &Project{
			Path:      path,
			Dir:       dir,
			Workspace: options.Workspace,
			Secrets:   map[string]string{},
			evaluator: evaluator,
		}
		return &loader{
			evaluator: evaluator,
			dir:       dir,
			path:      path,
			options:   options,
			project:   project,
			envFiles:  map[string]map[string]string{},
		}
	}
	if dir, err := filepath.Abs(path); err == nil && IsCompose(dir) {
		l := start(dir, FileName)
		src, err := readCompose(l)
		return l, src, err
	}
	abs, src, err := readFile(path)
	if err != nil {
		return nil, nil, err
	}
	return start(filepath.Dir(abs), abs), src, nil
}

func (l *loader) load(src []byte) hcl.Diagnostics {
	root, diags := parse(l.evaluator, src, l.path, l.translation)
	if diags.HasErrors() {
		return diags
	}
	scope := l.evaluator.Root(l.options.Workspace)
	name, diags := root.name(scope)
	values, d := l.variables(root.Variables)
	if diags = append(diags, d...); diags.HasErrors() {
		return diags
	}
	l.project.Name = name
	scope = l.evaluator.Scope(scope, map[string]cty.Value{"var": cty.ObjectVal(values), "project": eval.Strings("name", name)})
	scope, diags = l.withLabels(root.Labels, scope)
	for _, header := range root.Apps {
		app, d := l.app(root, header, scope)
		diags = append(diags, d...)
		if app == nil {
			continue
		}
		if l.project.App(app.Name) != nil {
			diags = append(diags, duplicateApp(header))
		}
		l.project.Apps = append(l.project.Apps, app)
	}
	l.project.Unsupported = unsupportedBlocks(root, l.dir)
	for _, block := range root.Databases {
		diags = append(diags, block.add(l, scope)...)
	}
	return diags
}

// parse decodes the top level of a project file, without the bodies of the apps, and prepares its expressions for
// the evaluator. If src is the translation of Compose files, positions refer to those files.
func parse(e *eval.Evaluator, src []byte, path string, translation *compose.Translation) (*rootBlock, hcl.Diagnostics) {
	file, diags := hclfile.Parse(src, path, eval.MaxTokens)
	if diags.HasErrors() {
		return nil, diags
	}
	body := file.Body.(*hclsyntax.Body)
	if translation != nil {
		relocate(body, translation.Origins)
	}
	e.Prepare(body, src)
	var root rootBlock
	diags = gohcl.DecodeBody(body, nil, &root)
	return &root, diags
}

// withLabels returns a scope in which labels has more entries.
func (l *loader) withLabels(expr mapExpr, scope *hcl.EvalContext) (*hcl.EvalContext, hcl.Diagnostics) {
	added, diags := evaluateMap(expr, scope)
	labels := map[string]cty.Value{"waypoint/workspace": cty.StringVal(l.options.Workspace)}
	for outer := scope; outer != nil; outer = outer.Parent() {
		if all, ok := outer.Variables["labels"]; ok {
			labels = all.AsValueMap()
			break
		}
	}
	for name, text := range added.texts {
		labels[name] = cty.StringVal(text)
	}
	return l.evaluator.Scope(scope, map[string]cty.Value{"labels": cty.MapVal(labels)}), diags
}

func (l *loader) app(root *rootBlock, header appHeader, scope *hcl.EvalContext) (*App, hcl.Diagnostics) {
	name := CanonicalName(header.Name)
	if diags := checkName(name, "app", header.NameRange); diags.HasErrors() {
		return nil, diags
	}
	scope = l.evaluator.Scope(scope, map[string]cty.Value{"app": eval.Strings("name", name)})
	dir, diags := l.appDir(header, scope)
	if diags.HasErrors() {
		return nil, diags
	}
	scope = l.evaluator.Scope(scope, map[string]cty.Value{"path": eval.Strings("project", l.dir, "pwd", l.dir, "app", dir)})
	var block appBlock
	if diags = gohcl.DecodeBody(header.Body, scope, &block); diags.HasErrors() {
		return nil, diags
	}
	scope, diags = l.withLabels(block.Labels, scope)
	app := newApp(name, dir)
	var d hcl.Diagnostics
	app.NoEntrypoint, d = boolValue(root.DisableEntrypoint, scope, false)
	diags = append(diags, d...)
	var all configBlock
	if root.Config != nil {
		diags = append(diags, gohcl.DecodeBody(root.Config.Body, scope, &all)...)
		diags = append(diags, l.config(app, &all, scope)...)
	}
	diags = append(diags, app.applyPolicy(block.Parts.Config, &all)...)
	diags = append(diags, l.apply(app, &block.Parts, scope)...)
	diags = append(diags, override(l, app, block.Workspaces, scope, func(target *App, parts *partsBlock, inner *hcl.EvalContext) hcl.Diagnostics {
		return append(noPolicy(parts.Config), l.apply(target, parts, inner)...)
	})...)
	diags = append(diags, app.checkSizes(header.NameRange)...)
	app.Unsupported = append(app.Unsupported, slices.Collect(maps.Values(app.dynamic))...)
	app.Unsupported.Sort()
	for _, stage := range []*Stage{app.Build, app.Registry, app.Deploy, app.Release} {
		app.NoEntrypoint = app.NoEntrypoint || stage != nil && stage.noEntrypoint
	}
	diags = append(diags, app.checkSchedules(header.NameRange)...)
	return app, diags
}

func newApp(name, dir string) *App {
	return &App{Name: name, Dir: dir, Env: map[string]string{}, Service: &deploymentpb.Service{}, dynamic: map[string]hclfile.Mistake{}}
}

// appDir evaluates the app's path before the rest, which may refer to it.
func (l *loader) appDir(header appHeader, scope *hcl.EvalContext) (string, hcl.Diagnostics) {
	var head struct {
		Path string   `hcl:"path,optional"`
		Rest hcl.Body `hcl:",remain"`
	}
	diags := gohcl.DecodeBody(header.Body, scope, &head)
	return l.evaluator.Path(head.Path), diags
}

// apply sets what a block of an app, or of a workspace in it, says.
func (l *loader) apply(app *App, parts *partsBlock, scope *hcl.EvalContext) hcl.Diagnostics {
	if parts.Before != nil {
		app.BeforeRelease = parts.Before
	}
	var diags, d hcl.Diagnostics
	app.NoEntrypoint, diags = boolValue(parts.DisableEntrypoint, scope, app.NoEntrypoint)
	diags = append(diags, app.applyService(parts.URL, parts.Health)...)
	diags = append(diags, l.config(app, parts.Config, scope)...)
	diags = append(diags, app.applyBackups(l, parts.Backups)...)
	diags = append(diags, app.applySchedules(parts.Schedules, l.project.Secrets)...)
	set := func(stage **Stage, block *stageBlock) {
		*stage, d = l.stage(app, block, scope)
		diags = append(diags, d...)
	}
	if parts.Build != nil {
		set(&app.Build, &parts.Build.Stage)
		app.Registry = nil
		if parts.Build.Registry != nil {
			set(&app.Registry, parts.Build.Registry)
		}
	}
	if parts.Deploy != nil {
		set(&app.Deploy, parts.Deploy)
	}
	if parts.Release != nil {
		set(&app.Release, parts.Release)
	}
	return diags
}

// override decodes the blocks for workspaces, and applies that of the selected one to the app. It
// applies the others to an app that is not used, to report their errors early.
func override[T any](l *loader, app *App, blocks []scopedBlock, scope *hcl.EvalContext,
	apply func(target *App, block *T, inner *hcl.EvalContext) hcl.Diagnostics) hcl.Diagnostics {
	var diags hcl.Diagnostics
	for _, block := range blocks {
		target := app
		if block.Name != l.options.Workspace {
			target = newApp("", "")
		}
		diags = append(diags, l.in(block, scope, func(inner *hcl.EvalContext) hcl.Diagnostics {
			var decoded T
			if diags := gohcl.DecodeBody(block.Body, inner, &decoded); diags.HasErrors() {
				return diags
			}
			return apply(target, &decoded, inner)
		})...)
	}
	return diags
}

// in evaluates a block for a workspace in that workspace. If it is not the selected one, calls of
// functions may fail: a file that they read may only exist there.
func (l *loader) in(block scopedBlock, scope *hcl.EvalContext, evaluate func(*hcl.EvalContext) hcl.Diagnostics) hcl.Diagnostics {
	if block.Name == l.options.Workspace {
		return evaluate(scope)
	}
	diags := evaluate(l.evaluator.Scope(scope, map[string]cty.Value{"workspace": eval.Strings("name", block.Name)}))
	failed := func(d *hcl.Diagnostic) bool {
		call, ok := hcl.DiagnosticExtra[hclsyntax.FunctionCallDiagExtra](d)
		return ok && call.FunctionCallError() != nil
	}
	if slices.ContainsFunc(diags, failed) {
		return nil // others may only follow from it
	}
	return diags
}

// unsupportedBlocks names the blocks of the top level that have no effect.
func unsupportedBlocks(root *rootBlock, dir string) hclfile.Mistakes {
	var list hclfile.Mistakes
	for _, block := range root.Pipelines {
		list = append(list, hclfile.Mistake{Position: hclfile.PositionOf(block.Range, dir), Message: "Pipelines are not supported: run \"waypoint build\", \"waypoint deploy\" and \"waypoint release\" one after the other."})
	}
	for _, block := range root.Plugins {
		list = append(list, hclfile.Mistake{Position: hclfile.PositionOf(block.Range, dir), Message: "Plugins are part of this program: the plugin block has no effect."})
	}
	return list
}
