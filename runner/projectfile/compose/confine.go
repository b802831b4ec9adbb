package compose

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/tree"
)

// The library opens included and extended files by itself, after a cast has checked them. With Options.Root, this file
// refuses the forms for which the library would open another file than the checked one.

// checkIncludes refuses includes that the casts would not see. The library ignores the case of their keys, and takes a
// number for the name of a directory.
func checkIncludes(document source, options Options) error {
	if options.Root == "" || len(document.root.Content) == 0 {
		return nil
	}
	var top struct{ Include any }
	if err := document.root.Decode(&top); err != nil {
		return fileProblem(document.path, err)
	}
	includes, _ := top.Include.([]any) // The library refuses all else.
	for _, include := range includes {
		if !isPlainInclude(include) {
			return fileProblem(document.path,
				errors.New("an include can have only path, env_file and project_directory, with texts as their values"))
		}
	}
	return nil
}

func isPlainInclude(include any) bool {
	attributes, isMapping := include.(map[string]any)
	for key, value := range attributes {
		_, isText := value.(string)
		isDirectory := key == "project_directory" && isText
		if key != "path" && key != "env_file" && !isDirectory {
			return false
		}
	}
	_, isPath := include.(string)
	return isPath || isMapping
}

// confineLibrary adds to the casts for the paths that the library opens.
func confineLibrary(r *reader, o *loader.Options) {
	if r.options.Root == "" {
		return
	}
	isNested := false // The library has begun to load included files.
	o.Listeners = append(o.Listeners, func(event string, _ map[string]any) {
		isNested = isNested || event == "include"
	})
	casts := o.Interpolate.TypeCastMapping
	prepend := func(first func(string) (string, error), attributes ...tree.Path) {
		for _, attribute := range attributes {
			then := casts[attribute]
			casts[attribute] = func(path string) (any, error) {
				path, err := first(path)
				if err != nil {
					return path, &Problem{Position: r.files.search(r.vars.last.raw), Message: err.Error(), Refused: true}
				}
				return then(path)
			}
		}
	}
	prepend(plainPath, "services.*.extends.file", "include.*", "include.*.path", "include.*.path.*")
	anchored := func(path string) (string, error) { return anchoredPath(path, isNested) }
	prepend(anchored, "include.*.env_file", "include.*.env_file.*", "include.*.project_directory")
}

// plainPath cleans a path, because the system reads ".." after a link in another way than the check does.
func plainPath(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	path = filepath.Clean(path)
	if strings.HasPrefix(path, "~") {
		return "", fmt.Errorf("%q may mean the runner's home directory: name a file of the project", path)
	}
	return path, nil
}

// anchoredPath is plainPath for the attributes that the library resolves in the working directory of this process if
// they are in an included file.
func anchoredPath(path string, isNested bool) (string, error) {
	if isNested && !filepath.IsAbs(path) {
		return "", fmt.Errorf("in a nested include, %q would be relative to the runner's own directory: "+
			"begin it with ${PWD}, which is the project's directory", path)
	}
	return plainPath(path)
}
