package projectfile

import (
	"cmp"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/runner/projectfile/compose"
	"waypoint/runner/projectfile/eval"
)

// A directory with the files of Docker Compose stands for a project file: LoadProject and its like take its path, and
// evaluate the translation. The files see the values of variables, never the environment of a runner.

// Locate is FindProject, but without a project file it returns the nearest directory with Compose files. Values
// may name these.
func Locate(dir string, values map[string]string) (string, error) {
	path, err := FindProject(dir)
	start, failed := filepath.Abs(dir)
	if !errs.Is(err, errs.NotFound) || failed != nil || Misnamed(start) != "" {
		return path, err
	}
	for parent := start; ; parent = filepath.Dir(parent) {
		if compose.Exists(parent, values) {
			return parent, nil
		}
		if parent == filepath.Dir(parent) {
			return "", err
		}
	}
}

// In is Locate for a job's directory, without its parents. If there is neither, it returns the path that a project file would have.
func In(dir string, options Options) string {
	path := filepath.Join(dir, FileName)
	if _, err := os.Lstat(path); err != nil && compose.Exists(dir, merged(options.Stored, options.Given)) {
		return dir
	}
	return path
}

// IsCompose reports whether a result of Locate is a directory with Compose files.
func IsCompose(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir() && filepath.Base(path) != FileName
}

func merged(all ...map[string]string) map[string]string {
	result := map[string]string{}
	for _, values := range all {
		maps.Copy(result, values)
	}
	return result
}

// ShellValues returns the variables that Compose files see in a command's environment, overridden by given ones.
func ShellValues(environ []string, given map[string]string) map[string]string {
	plain, prefixed := map[string]string{}, map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if short, ok := strings.CutPrefix(name, EnvPrefix); ok {
			prefixed[short] = value
		} else if !strings.HasPrefix(name, "WAYPOINT_") && name != "PWD" { // project files do not see tokens either
			plain[name] = value
		}
	}
	return merged(plain, prefixed, given)
}

func translate(dir string, options compose.Options) (*compose.Translation, error) {
	t, err := compose.Translate(dir, options)
	if problem := (*compose.Problem)(nil); errors.As(err, &problem) {
		return nil, errs.New(errs.Invalid, "%w", hclfile.Mistakes{mistakeOf(*problem, dir)})
	}
	return t, err
}

func mistakeOf(p compose.Problem, dir string) hclfile.Mistake {
	return hclfile.Mistake{Position: hclfile.PositionOf(rangeAt(p.Position, hcl.Range{}), dir), Message: p.Message}
}

// rangeAt returns a range that is reported at another position.
func rangeAt(at compose.Position, r hcl.Range) hcl.Range {
	r.Filename, r.Start.Line, r.Start.Column = at.File, at.Line, at.Column
	return r
}

// LoadComposeOutline is LoadOutline for a directory with Compose files, which see the result of ShellValues.
func LoadComposeOutline(dir string, values map[string]string) (*Outline, error) {
	t, err := translate(dir, compose.Options{Values: withAutoValues(dir, nil, values), Placeholders: true})
	if err != nil {
		return nil, err
	}
	outline := &Outline{Path: dir, Dir: dir, Name: t.Name, Apps: t.Apps, Variables: t.Used, Shell: map[string]string{}}
	for _, name := range t.Used {
		if value, ok := values[name]; ok {
			outline.Shell[name] = value
		}
	}
	if outline.Shell[compose.EnvFile] != "" { // a runner has the directory at another path
		outline.Shell[compose.EnvFile] = strings.Join(t.Files, cmp.Or(values[compose.EnvSeparator], string(os.PathListSeparator)))
	}
	return outline, checkUTF8(outline.Shell)
}

// withAutoValues merges values in the order of a project file. Evaluating the translation reports the mistakes of *.auto.wpvars.
func withAutoValues(dir string, stored, given map[string]string) map[string]string {
	l := &loader{evaluator: eval.New(dir, nil), dir: dir}
	var auto map[string]string
	l.evaluator.Run(func() hcl.Diagnostics {
		auto, _ = l.autoValues(nil)
		return nil
	})
	return merged(stored, auto, given)
}

// FromCompose returns the project file for the Compose files in a directory, the names of these, and the warnings about
// them. If a part is refused, the error lists all such parts.
func FromCompose(dir string, values map[string]string) (text []byte, files []string, warnings hclfile.Mistakes, err error) {
	t, err := translate(dir, compose.Options{Values: withAutoValues(dir, nil, values)})
	if err != nil {
		return nil, nil, nil, err
	}
	var refused hclfile.Mistakes
	for _, p := range t.Problems {
		if p.Refused {
			refused = append(refused, mistakeOf(p, dir))
		} else {
			warnings = append(warnings, mistakeOf(p, dir))
		}
	}
	if len(refused) > 0 {
		return nil, nil, nil, errs.New(errs.Unimplemented, "%w", refused)
	}
	return t.Text, t.Files, warnings, nil
}

// readCompose is readFile for a loader of a directory with Compose files. It gives all variables their values.
func readCompose(l *loader) ([]byte, error) {
	o := l.options
	t, err := translate(l.dir, compose.Options{Values: withAutoValues(l.dir, o.Stored, o.Given), Name: o.Name, Temporary: o.Temporary, Placeholders: o.Placeholders})
	if err != nil {
		return nil, err
	}
	l.translation, l.options.Given, l.options.Environ = t, t.Values, nil
	l.options.Stored = maps.Clone(o.Stored)
	maps.DeleteFunc(l.options.Stored, func(name, _ string) bool { return strings.HasPrefix(name, "COMPOSE_") }) // they are no secrets
	l.project.Path, l.project.Missing = filepath.Join(l.dir, t.Files[0]), t.Missing
	for _, service := range t.Disabled {
		l.project.Disabled = append(l.project.Disabled, CanonicalName(service))
	}
	l.project.Needs = slices.Clone(t.Needs)
	for _, name := range slices.Sorted(maps.Keys(o.Given)) {
		if !slices.Contains(t.Used, name) {
			l.project.Warnings = append(l.project.Warnings, hclfile.Mistake{Position: hclfile.Position{File: t.Files[0]}, Message: "variable " + strconv.Quote(name) + " is not used"})
		}
	}
	return t.Text, nil
}

// addProblems gives the project what its translation lacks. A job fails only for what its apps need.
func addProblems(l *loader) error {
	if l.translation == nil {
		return nil
	}
	var general hclfile.Mistakes
	for _, p := range l.translation.Problems {
		switch app, m := l.project.App(p.Service), mistakeOf(p, l.dir); {
		case !p.Refused:
			l.project.Warnings = append(l.project.Warnings, m)
		case app != nil:
			app.Unsupported = append(app.Unsupported, m)
		default:
			general = append(general, m)
		}
	}
	if len(general) == 0 {
		return nil
	}
	for _, app := range l.project.Apps {
		general = append(general, app.Unsupported...)
	}
	return errs.New(errs.Unimplemented, "%w", general)
}

// relocate gives all parts of a translation the positions of what they were made from.
func relocate(body *hclsyntax.Body, origins []compose.Position) {
	move := func(r *hcl.Range) {
		if r.Filename == FileName && r.Start.Line >= 1 {
			*r = rangeAt(origins[min(r.Start.Line, len(origins))-1], *r)
		}
	}
	_ = hclsyntax.VisitAll(body, func(node hclsyntax.Node) hcl.Diagnostics {
		if v := reflect.ValueOf(node); v.Kind() == reflect.Pointer {
			for i := range v.Elem().NumField() {
				if field := v.Elem().Field(i); field.Type() == reflect.TypeFor[hcl.Range]() && field.CanSet() {
					move(field.Addr().Interface().(*hcl.Range))
				}
			}
		}
		if block, ok := node.(*hclsyntax.Block); ok {
			for i := range block.LabelRanges {
				move(&block.LabelRanges[i])
			}
		}
		return nil
	})
}
