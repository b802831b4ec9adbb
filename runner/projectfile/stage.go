package projectfile

import (
	"strconv"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/gohcl"

	"waypoint/internal/hclfile"
)

// stage evaluates the block of a stage. A block for the selected workspace in it replaces the plugin if it has a
// use block, and all hooks if it has any.
func (l *loader) stage(app *App, block *stageBlock, scope *hcl.EvalContext) (*Stage, hcl.Diagnostics) {
	scope, diags := l.withLabels(block.Labels, scope)
	noEntrypoint, d := boolValue(block.DisableEntrypoint, scope, false)
	diags = append(diags, d...)
	isOwn := l.workspaces.inOwnBlock()
	applyWorkspace := func(target *App, workspace *stageBlock, inner *hcl.EvalContext) hcl.Diagnostics {
		if target != app {
			return nil // The block is for another workspace.
		}
		if workspace.Use != nil {
			block.Use = workspace.Use
			isOwn = l.workspaces.inOwnBlock()
		}
		if len(workspace.Hooks) > 0 {
			block.Hooks = workspace.Hooks
		}
		noEntrypoint, d = boolValue(workspace.DisableEntrypoint, inner, noEntrypoint)
		return d
	}
	diags = append(diags, override(l, app, block.Workspaces, scope, applyWorkspace)...)
	for _, selector := range block.Selectors {
		app.lacks(selector.Range, l.dir, "Labels cannot select a plugin: use a workspace block.")
	}
	stage := &Stage{IsOwn: isOwn, noEntrypoint: noEntrypoint}
	if block.Use != nil {
		diags = append(diags, l.use(stage, block.Use, scope)...)
	}
	for _, block := range block.Hooks {
		hook, d := newHook(block, scope)
		diags = append(diags, d...)
		stage.Hooks = append(stage.Hooks, hook)
	}
	return stage, diags
}

// use sets the plugin of a stage. It separates the attributes that all plugins have from the
// plugin's own.
func (l *loader) use(stage *Stage, block *useBlock, scope *hcl.EvalContext) hcl.Diagnostics {
	var common struct {
		DisableEntrypoint boolExpr `hcl:"disable_entrypoint,optional"`
		DisableCEB        boolExpr `hcl:"disable_ceb,optional"` // the older name of disable_entrypoint
		Rest              hcl.Body `hcl:",remain"`
	}
	diags := gohcl.DecodeBody(block.Body, scope, &common)
	for _, expr := range []boolExpr{common.DisableEntrypoint, common.DisableCEB} {
		noEntrypoint, d := boolValue(expr, scope, false)
		stage.noEntrypoint = stage.noEntrypoint || noEntrypoint
		diags = append(diags, d...)
	}
	stage.Use = l.newUse(block, common.Rest, scope)
	return diags
}

func newHook(block hookBlock, scope *hcl.EvalContext) (Hook, hcl.Diagnostics) {
	var (
		when, onFailure string
		command         []string
	)
	diags := require(block.When, "when", scope, &when)
	diags = append(diags, require(block.Command, "command", scope, &command)...)
	if v, d := block.OnFailure.Value(scope); d.HasErrors() || !v.IsNull() {
		diags = append(diags, gohcl.DecodeExpression(block.OnFailure, scope, &onFailure)...)
	}
	if diags.HasErrors() {
		return Hook{}, diags
	}
	if when != string(Before) && when != string(After) {
		diags = append(diags, hclfile.Invalid(block.When.Range(), "Invalid hook time",
			`"when" must be "before" or "after".`))
	}
	if onFailure != "" && onFailure != "continue" && onFailure != "fail" {
		diags = append(diags, hclfile.Invalid(block.OnFailure.Range(), "Invalid on_failure",
			`"on_failure" must be "continue" or "fail".`))
	}
	if len(command) == 0 || command[0] == "" {
		diags = append(diags, hclfile.Invalid(block.Command.Range(), "Empty command",
			"The command of a hook must not be empty."))
	}
	return Hook{When: When(when), Command: command, Continue: onFailure == "continue"}, diags
}

// require evaluates a required attribute into target. It is for attributes that were decoded as an expression to
// keep their position, because gohcl treats all such attributes as optional.
func require(expr hcl.Expression, name string, scope *hcl.EvalContext, target any) hcl.Diagnostics {
	if v, diags := expr.Value(scope); !diags.HasErrors() && v.IsNull() {
		return hcl.Diagnostics{hclfile.Invalid(expr.Range(), "Missing required argument",
			"The argument "+strconv.Quote(name)+" is required, but no definition was found.")}
	}
	return gohcl.DecodeExpression(expr, scope, target)
}
