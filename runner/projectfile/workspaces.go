package projectfile

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/eval"
)

// trialName matches the usual names of workspaces that are not for production, such as "staging" and "qa-2".
var trialName = regexp.MustCompile(`^(staging|stage|test|testing|qa|uat|dev|development|demo|sandbox)([-_\d]|$)`)

// MayBeProduction reports whether the blocks of a workspace may have live settings. Those of other workspaces replace
// live settings with harmless ones.
func MayBeProduction(workspace string) bool { return !trialName.MatchString(workspace) }

// workspaceBlocks decides which workspace blocks apply, and in which order.
type workspaceBlocks struct {
	selected string   // Options.Workspace
	sources  []string // Options.Sources
	applying string   // the label of the block that is being applied; empty outside of workspace blocks
}

// rank returns the place of a workspace's blocks among those that apply, or -1 if they do not apply. The blocks of a
// fork's sources come before its own.
func (w *workspaceBlocks) rank(workspace string) int {
	switch {
	case workspace == w.selected:
		return len(w.sources)
	case MayBeProduction(workspace):
		return -1
	}
	return slices.Index(w.sources, workspace)
}

// inOwnBlock reports whether the loader is applying a block of the selected workspace.
func (w *workspaceBlocks) inOwnBlock() bool { return w.applying == w.selected }

// inSourceBlock reports whether the loader is applying a block of a fork's source.
func (w *workspaceBlocks) inSourceBlock() bool { return w.applying != "" && !w.inOwnBlock() }

// preferOwn keeps what a fork's own blocks set from being replaced by a block of its source that comes later. It takes
// the variables and files of a config block, deletes the variables that do not count, and returns the files that do.
func (w *workspaceBlocks) preferOwn(app *App, env map[string]string, files []File) []File {
	if w.inSourceBlock() {
		maps.DeleteFunc(env, func(name, _ string) bool { return app.Own[name] })
		return slices.DeleteFunc(files, func(file File) bool { return app.Own[file.Name] })
	}
	for name := range env {
		if general, isSet := app.Env[name]; isSet && w.inOwnBlock() && !app.Own[name] {
			app.Replaced[name] = general
		}
		app.Own[name] = w.inOwnBlock()
	}
	for _, file := range files {
		app.Own[file.Name] = w.inOwnBlock()
	}
	return files
}

// override decodes workspace blocks into values of type T. It applies those that count in the selected workspace to app.
// It applies each of the others to a throwaway app without a name, so that their mistakes are reported early.
func override[T any](l *loader, app *App, blocks []scopedBlock, scope *hcl.EvalContext,
	apply func(target *App, block *T, inner *hcl.EvalContext) hcl.Diagnostics) hcl.Diagnostics {
	var diags hcl.Diagnostics
	outer := l.workspaces.applying
	byRank := func(a, b scopedBlock) int { return l.workspaces.rank(a.Name) - l.workspaces.rank(b.Name) }
	for _, block := range slices.SortedStableFunc(slices.Values(blocks), byRank) {
		target := newApp("", "")
		if l.workspaces.rank(block.Name) >= 0 {
			target = app
			l.workspaces.applying = block.Name
		}
		decodeAndApply := func(inner *hcl.EvalContext) hcl.Diagnostics {
			var decoded T
			if diags := gohcl.DecodeBody(block.Body, inner, &decoded); diags.HasErrors() {
				return diags
			}
			return apply(target, &decoded, inner)
		}
		diags = append(diags, l.inWorkspace(block.Name, scope, decodeAndApply)...)
	}
	l.workspaces.applying = outer
	return diags
}

// inWorkspace calls evaluate for a block of the named workspace. If the block does not apply, workspace.name is that
// name, and failed function calls are not reported: a file that they read may exist only where that workspace is used.
func (l *loader) inWorkspace(
	name string, scope *hcl.EvalContext, evaluate func(*hcl.EvalContext) hcl.Diagnostics,
) hcl.Diagnostics {
	if l.workspaces.rank(name) >= 0 {
		return evaluate(scope)
	}
	diags := evaluate(l.evaluator.Scope(scope, map[string]cty.Value{"workspace": eval.Workspace(name, false)}))
	isFailedCall := func(d *hcl.Diagnostic) bool {
		call, ok := hcl.DiagnosticExtra[hclsyntax.FunctionCallDiagExtra](d)
		return ok && call.FunctionCallError() != nil
	}
	if slices.ContainsFunc(diags, isFailedCall) {
		return nil // The other errors may be mere consequences of the failed call.
	}
	return diags
}

// compareWithSource adds a warning for each place of a valid project file that tells a fork from its source.
func (l *loader) compareWithSource(src []byte) {
	sources := l.options.Sources
	if len(sources) == 0 || l.translation != nil {
		return
	}
	var notes hclfile.Mistakes
	note := func(at hcl.Range, format, source string) {
		notes = append(notes, mistakeAt(at, l.dir, fmt.Sprintf(format, source, l.options.Workspace)))
	}
	file, _ := hclfile.Parse(src, l.path, eval.MaxTokens) // The evaluator has rewritten the first syntax tree.
	_ = hclsyntax.VisitAll(file.Body.(*hclsyntax.Body), func(node hclsyntax.Node) hcl.Diagnostics {
		block, _ := node.(*hclsyntax.Block)
		isWorkspaceBlock := block != nil && block.Type == "workspace" && len(block.Labels) == 1
		switch {
		case readsWorkspaceName(node):
			note(node.Range(), "this may differ from workspace %q, because workspace.name is %q", sources[len(sources)-1])
		case !isWorkspaceBlock || !slices.Contains(sources, block.Labels[0]):
		case MayBeProduction(block.Labels[0]):
			note(block.TypeRange, "the block for workspace %q does not apply to its copy %s", block.Labels[0])
		default:
			note(block.TypeRange, "the block for workspace %q also applies to its copy %s", block.Labels[0])
		}
		return nil
	})
	notes.Sort()
	l.project.Warnings = append(l.project.Warnings, notes...)
}

func readsWorkspaceName(node hclsyntax.Node) bool {
	reference, ok := node.(*hclsyntax.ScopeTraversalExpr)
	if !ok || len(reference.Traversal) < 2 || reference.Traversal.RootName() != "workspace" {
		return false
	}
	attribute, _ := reference.Traversal[1].(hcl.TraverseAttr)
	return attribute.Name == "name"
}
