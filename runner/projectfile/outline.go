package projectfile

import (
	"cmp"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hashicorp/hcl/v2"

	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/runner/projectfile/eval"
)

// Outline is the part of a project file that can be read without evaluating it, and
// therefore without values for its variables.
type Outline struct {
	Path string // the absolute path of the file, or of the directory with Compose files
	Dir  string // the directory of the file
	Name string
	// Apps, Databases and Variables are the names of these blocks, in the order of the file.
	Apps      []string
	Databases []string
	Variables []string
	// Environ are the names of the environment variables that the variable blocks read.
	Environ []string
	// Shell has the values that Compose files take from the command's environment. It is nil for a project file.
	Shell map[string]string
}

// Has reports whether the file has an app with this name.
func (o *Outline) Has(app string) bool { return slices.Contains(o.Apps, app) }

// LoadOutline reads the project file at path for a workspace (empty: DefaultWorkspace), on
// which the name of the project may depend. It reports errors like LoadProject, but does not
// check the bodies of the apps.
func LoadOutline(path, workspace string) (*Outline, error) {
	abs, src, err := readFile(path)
	if err != nil {
		return nil, err
	}
	return outlineOf(abs, src, workspace, nil)
}

// outlineOf returns the outline of src, the content of the project file at the absolute path abs. The translation is
// as for parse.
func outlineOf(abs string, src []byte, workspace string, translation *compose.Translation) (*Outline, error) {
	workspace = cmp.Or(workspace, DefaultWorkspace)
	outline := &Outline{Path: abs, Dir: filepath.Dir(abs)}
	evaluator := eval.New(outline.Dir, nil)
	diags := evaluator.Run(func() hcl.Diagnostics {
		root, diags := parse(evaluator, src, abs, translation)
		if diags.HasErrors() {
			return diags
		}
		return outline.read(root, evaluator.Root(workspace))
	})
	if diags.HasErrors() {
		return nil, diagnosticsError(diags, outline.Dir)
	}
	return outline, nil
}

func (o *Outline) read(root *rootBlock, scope *hcl.EvalContext) hcl.Diagnostics {
	name, diags := root.name(scope)
	o.Name = name
	for _, app := range root.Apps {
		name := CanonicalName(app.Name)
		d := checkName(name, "app", app.NameRange)
		if o.Has(name) {
			d = append(d, duplicateApp(app))
		}
		diags = append(diags, d...)
		o.Apps = append(o.Apps, name)
	}
	for _, db := range root.Databases {
		o.Databases = append(o.Databases, db.Name)
	}
	for _, v := range root.Variables {
		o.Variables = append(o.Variables, v.Name)
		o.Environ = append(o.Environ, v.Env...)
	}
	return diags
}

// name evaluates the name of the project.
func (r *rootBlock) name(scope *hcl.EvalContext) (string, hcl.Diagnostics) {
	var name string
	if diags := require(r.Project, "project", scope, &name); diags.HasErrors() {
		return "", diags
	}
	name = CanonicalName(name)
	return name, checkName(name, "project", r.Project.Range())
}

func duplicateApp(header appHeader) *hcl.Diagnostic {
	return hclfile.Invalid(header.NameRange, "Duplicate app",
		"This file already has an app named "+strconv.Quote(header.Name)+".")
}
