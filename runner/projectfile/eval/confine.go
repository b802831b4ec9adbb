package eval

import (
	"fmt"

	"waypoint/internal/within"
)

// Confine lets expressions read only the files below a root, and the results of templates. An empty root allows all.
// Refuse returns the error for what is forbidden. If it is nil, the errors are those for a preview.
func (e *Evaluator) Confine(root string, refuse func(what string) error) {
	e.root = root
	e.refuse = refuse
}

// CheckPath returns an error if Confine forbids an absolute path.
func (e *Evaluator) CheckPath(path string) error {
	if e.root == "" || within.Dir(e.root, path) || e.rendered.contains(path) {
		return nil
	}
	if e.refuse != nil {
		return e.refuse(path + ", which leads out of the project's files")
	}
	return fmt.Errorf("a preview cannot read %s, which leads out of its repository: "+
		"add the file to the repository, or use a variable", path)
}

// RenderedDir returns the directory with the rendered templates, or "" if none has been rendered yet.
func (e *Evaluator) RenderedDir() string {
	e.rendered.mu.Lock()
	defer e.rendered.mu.Unlock()
	if e.rendered.dir == nil {
		return ""
	}
	return e.rendered.dir.Path
}

func (r *renderedFiles) contains(path string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dir != nil && within.Dir(r.dir.Path, path)
}
