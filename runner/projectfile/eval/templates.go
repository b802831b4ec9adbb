package eval

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/convert"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/hclfile"
	"waypoint/internal/statedir"
	"waypoint/internal/textfile"
)

const (
	// maxTemplates is how many files the directory of templatedir may have.
	maxTemplates = 1000
	// maxTemplateDepth is how many levels deep templates may render other templates.
	maxTemplateDepth = 8
)

// A renderFunc implements a template function. It gets the first argument, and the scope for the template.
type renderFunc func(arg string, scope *hcl.EvalContext) (cty.Value, error)

// templateFunctions returns the functions that render templates. A template can use the variables and functions
// of the scope of the call. Depth is the number of templates around the call.
func (e *Evaluator) templateFunctions(scope *hcl.EvalContext, depth int) map[string]function.Function {
	define := func(param string, impl renderFunc, description string) function.Function {
		return function.New(&function.Spec{
			Description: description,
			Params:      []function.Parameter{{Name: param, Type: cty.String}},
			VarParam:    &function.Parameter{Name: "vars", Type: cty.DynamicPseudoType},
			Type:        function.StaticReturnType(cty.String),
			Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
				if depth >= maxTemplateDepth {
					return cty.NilVal, fmt.Errorf("more than %d templates use each other", maxTemplateDepth)
				}
				variables, err := templateVariables(args[1:])
				if err != nil {
					return cty.NilVal, err
				}
				inner := scope.NewChild()
				inner.Variables = variables
				inner.Functions = e.templateFunctions(inner, depth+1)
				return impl(args[0].AsString(), inner)
			},
		})
	}
	return map[string]function.Function{
		"templatestring": define("template", e.templateString, "Renders a text as a template and returns the result."),
		"templatefile": define("path", e.templateFile,
			"Renders a file as a template and returns the path of the result, a temporary file with the same name."),
		"templatedir": define("path", e.templateDir,
			"Renders all files in a directory as templates and returns the path of the result, a temporary directory."),
	}
}

func (e *Evaluator) templateString(text string, scope *hcl.EvalContext) (cty.Value, error) {
	return e.render([]byte(text), "template", scope)
}

func (e *Evaluator) templateFile(path string, scope *hcl.EvalContext) (cty.Value, error) {
	file := e.Path(path)
	return e.renderFiles([]string{file}, filepath.Dir(file), scope, filepath.Base(path))
}

func (e *Evaluator) templateDir(path string, scope *hcl.EvalContext) (cty.Value, error) {
	dir := e.Path(path)
	if err := e.CheckPath(dir); err != nil {
		return cty.NilVal, err
	}
	files, err := filesIn(dir)
	if err != nil {
		return cty.NilVal, err
	}
	return e.renderFiles(files, dir, scope, "")
}

// templateVariables merges the objects and maps of variables for a template.
func templateVariables(args []cty.Value) (map[string]cty.Value, error) {
	all := map[string]cty.Value{}
	for _, arg := range args {
		if !arg.Type().IsObjectType() && !arg.Type().IsMapType() {
			return nil, errors.New("the variables of a template must be a map, such as { name = \"value\" }")
		}
		maps.Copy(all, arg.AsValueMap())
	}
	return all, nil
}

// render evaluates a template. The result is unknown if it depends on an unknown value.
func (e *Evaluator) render(src []byte, name string, scope *hcl.EvalContext) (cty.Value, error) {
	e.meter.spend(int64(len(src)))
	tokens, _ := hclsyntax.LexTemplate(src, name, hcl.InitialPos)
	if _, problem := hclfile.TooComplex(tokens, MaxTokens); problem != "" {
		return cty.NilVal, fmt.Errorf("%s %s", name, problem)
	}
	expr, diags := hclsyntax.ParseTemplate(src, name, hcl.InitialPos)
	if diags.HasErrors() {
		return cty.NilVal, hclfile.MistakesOf(diags, name, e.dir)
	}
	e.prepare(expr, src)
	value, diags := e.meter.wrap(expr).Value(scope)
	if diags.HasErrors() {
		return cty.NilVal, hclfile.MistakesOf(diags, name, e.dir)
	}
	text, err := convert.Convert(value, cty.String)
	if err != nil || text.IsNull() {
		return cty.NilVal, fmt.Errorf("%s does not result in text", name)
	}
	return text, nil
}

// renderFiles renders files, which are below dir, to a temporary directory. It returns the path of name in that
// directory.
func (e *Evaluator) renderFiles(files []string, dir string, scope *hcl.EvalContext, name string) (cty.Value, error) {
	results := make(map[string]string, len(files))
	for _, file := range files {
		if err := e.CheckPath(file); err != nil {
			return cty.NilVal, err
		}
		src, err := ReadText(file, textfile.Decode)
		if err != nil {
			return cty.NilVal, err
		}
		text, err := e.render(src, file, scope)
		if err != nil {
			return cty.NilVal, err
		}
		if !text.IsKnown() {
			return cty.UnknownVal(cty.String), nil
		}
		relative, err := filepath.Rel(dir, file)
		if err != nil {
			return cty.NilVal, err
		}
		results[relative] = text.AsString()
	}
	resultDir, err := e.rendered.write(results)
	return cty.StringVal(filepath.Join(resultDir, name)), err
}

// filesIn lists the files below a directory.
func filesIn(dir string) ([]string, error) {
	var files []string
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		files = append(files, path)
		if len(files) > maxTemplates {
			return fmt.Errorf("%s has more than %d files", dir, maxTemplates)
		}
		return nil
	})
	return files, err
}

// renderedFiles are the results of templates, in a temporary directory.
type renderedFiles struct {
	mu  sync.Mutex
	dir *statedir.Temp // nil until the first file is written
}

// write writes files, which are given by their relative paths, to a directory and returns its path. Equal files
// get the same directory again, because a plugin's body may be evaluated more than once.
func (r *renderedFiles) write(files map[string]string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir == nil {
		dir, err := statedir.NewTemp("templates")
		if err != nil {
			return "", err
		}
		r.dir = dir
	}
	hash := sha256.New()
	names := slices.Sorted(maps.Keys(files))
	for _, name := range names {
		fmt.Fprintf(hash, "%q %q\n", name, files[name])
	}
	dir := filepath.Join(r.dir.Path, hex.EncodeToString(hash.Sum(nil)[:8]))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	for _, name := range names {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return "", err
		}
		if err := os.WriteFile(path, []byte(files[name]), 0o600); err != nil {
			return "", err
		}
	}
	return dir, nil
}

// remove deletes the files.
func (r *renderedFiles) remove() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dir == nil {
		return nil
	}
	err := r.dir.Remove()
	r.dir = nil
	return err
}
