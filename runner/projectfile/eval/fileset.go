package eval

import (
	"io/fs"
	"math"
	"os"
	"strings"

	"github.com/zclconf/go-cty/cty"
	"github.com/zclconf/go-cty/cty/function"

	"waypoint/internal/ignore"
)

// fileSet returns the function "fileset".
func (e *Evaluator) fileSet() function.Function {
	return function.New(&function.Spec{
		Description: "Returns the paths of the files below a directory that match a pattern, " +
			"relative to the directory. " +
			"In a pattern, `*` stands for any part of a name, `?` for one character, " +
			"`**` for any number of directories, " +
			"`[a-z]` for one character of a range, and `{a,b}` for one of several alternatives.",
		Params: []function.Parameter{{Name: "path", Type: cty.String}, {Name: "pattern", Type: cty.String}},
		Type:   function.StaticReturnType(cty.Set(cty.String)),
		Impl: func(args []cty.Value, _ cty.Type) (cty.Value, error) {
			files := e.matchingFiles(e.Path(args[0].AsString()), args[1].AsString())
			if len(files) == 0 {
				return cty.SetValEmpty(cty.String), nil
			}
			return cty.SetVal(files), nil
		},
	})
}

// matchingFiles returns the relative paths of the files below a directory that match a pattern.
// Directories that do not exist or cannot be read count as empty.
func (e *Evaluator) matchingFiles(dir, pattern string) []cty.Value {
	if e.CheckPath(dir) != nil {
		return nil
	}
	// Once its alternatives are expanded, the pattern means the same as a line of .gitignore that begins with a slash.
	rules := ignore.ParseGit("/"+strings.Join(e.alternatives(pattern), "\n/"), false)
	deepest := strings.Count(pattern, "/")
	if strings.Contains(pattern, "**") {
		deepest = math.MaxInt
	}
	tree := os.DirFS(dir)
	var files []cty.Value
	// The walk cannot fail, because the callback returns no error but SkipDir.
	_ = fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		e.meter.spend(valueCost + int64(len(rules)) + matchingCost(pattern, path))
		switch {
		case err != nil:
		case entry.IsDir() && path != "." && strings.Count(path, "/") >= deepest:
			return fs.SkipDir
		case !entry.IsDir() && rules.Match(path, false) == ignore.Ignored:
			if info, err := fs.Stat(tree, path); err == nil && info.Mode().IsRegular() {
				files = append(files, cty.StringVal(path))
			}
		}
		return nil
	})
	return files
}

// alternatives expands the parts of a pattern that look like "{a,b}", and returns all combinations.
func (e *Evaluator) alternatives(pattern string) []string {
	e.meter.spend(valueCost + int64(len(pattern)))
	before, rest, _ := strings.Cut(pattern, "{")
	options, after, found := strings.Cut(rest, "}")
	if !found {
		return []string{pattern}
	}
	var all []string
	for option := range strings.SplitSeq(options, ",") {
		all = append(all, e.alternatives(before+option+after)...)
	}
	return all
}
