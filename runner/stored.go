package runner

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/statedir"
	"waypoint/runner/projectfile"
)

// openStored writes the project's stored files to a temporary folder.
func (s fetchStage) openStored() (*projectFolder, error) {
	texts := s.attempt.assign.GetFiles().GetTexts()
	if len(texts) == 0 {
		return nil, errs.New(errs.Conflict,
			"the stored files of project %s have changed in the meantime: look at them, and try again",
			s.Spec.GetProject())
	}
	temp, err := statedir.NewTemp("job")
	if err != nil {
		return nil, err
	}
	f := &projectFolder{path: temp.Path, temp: temp, forcesName: true, isTemplate: s.attempt.assign.GetIsTemplate()}
	if err := writeTexts(f.path, texts); err != nil {
		s.remove(f)
		return nil, fmt.Errorf("write the stored files: %w", err)
	}
	s.Printf("using the project's stored files: %s\n", strings.Join(slices.Sorted(maps.Keys(texts)), ", "))
	return f, nil
}

// autoInit lets a checkout do without a project file. See gitpb.Source.AutoInit.
func (s fetchStage) autoInit(f *projectFolder) error {
	f.forcesName = true
	path := projectfile.In(f.path, projectfile.Options{Stored: s.attempt.assign.GetProjectVariables(), Given: s.Spec.GetVariables()})
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	name := s.Spec.GetProject()
	isOther := func(app string) bool { return app != name }
	if slices.ContainsFunc(s.Registration.GetApps(), isOther) {
		return nil // The commit has lost the file with these apps, and a Dockerfile is no substitute.
	}
	dockerfile := projectfile.FindDockerfile(f.path)
	if dockerfile == "" {
		return errs.New(errs.NotFound, "the repository has no %s, Compose file or Dockerfile in /%s: "+
			"add one, or name the directory that has one", projectfile.FileName, f.source.GetPath())
	}
	s.Printf("there is no %s, so app %s is built from the %s\n", projectfile.FileName, name, dockerfile)
	f.dockerfile = dockerfile
	text := projectfile.DockerTemplate(name, name, dockerfile)
	return writeTexts(f.path, map[string]string{projectfile.FileName: text})
}

// writeTexts writes files by their names, and none outside of the directory.
func writeTexts(dir string, texts map[string]string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for name, text := range texts {
		if err := root.WriteFile(name, []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
