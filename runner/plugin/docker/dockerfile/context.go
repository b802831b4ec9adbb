package dockerfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"waypoint/errs"
	"waypoint/internal/ignore"
	"waypoint/internal/statedir"
	"waypoint/internal/textfile"
)

const maxIgnoreFile = 1 << 20 // bytes

// notAPath matches the contexts and Dockerfiles that the Docker CLI gets elsewhere.
var notAPath = regexp.MustCompile(`^(-$|\w+://|[\w.-]+@[\w.-]+:|github\.com/)`)

// localFiles returns the context of a build in the app's directory, and the paths that its Dockerfile may have. The
// context is empty if either is not on this machine.
func (b *Body) localFiles(dir string) (context string, dockerfiles []string) {
	if notAPath.MatchString(b.Context) || notAPath.MatchString(b.Dockerfile) {
		return "", nil
	}
	absolute := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(dir, path)
	}
	context = absolute(b.Context)
	if b.Dockerfile != "" {
		return context, []string{absolute(b.Dockerfile), filepath.Join(context, b.Dockerfile)} // Podman looks there too
	}
	for _, name := range []string{"Dockerfile", "dockerfile", "Containerfile"} {
		dockerfiles = append(dockerfiles, filepath.Join(context, name))
	}
	return context, dockerfiles
}

func mayExist(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// checkFiles returns an error if the context or the Dockerfile is certainly missing.
func (b *Body) checkFiles(dir string) error {
	switch context, dockerfiles := b.localFiles(dir); {
	case context == "":
	case !mayExist(context):
		return errs.New(errs.Invalid, `use "docker": there is no directory %s: correct context`, context)
	case !slices.ContainsFunc(dockerfiles, mayExist):
		return errs.New(errs.Invalid, `use "docker": there is no file %s: set dockerfile, or build without one with use "pack"`, dockerfiles[0])
	}
	return nil
}

// warnOfOwnFolders names Waypoint's own directories if the build can copy them, as in a home directory. The Docker CLI
// has no way to leave them out but .dockerignore.
func (b *Body) warnOfOwnFolders(dir string, output io.Writer) {
	context, dockerfiles := b.localFiles(dir)
	if context == "" {
		return
	}
	file := dockerfiles[0] + ".dockerignore"
	if !mayExist(file) {
		file = filepath.Join(context, ".dockerignore")
	}
	text, _ := textfile.ReadFile(file, maxIgnoreFile) // then nothing is left out
	rules := ignore.ParseDocker(string(text))
	for _, own := range statedir.OwnPaths() {
		below, err := filepath.Rel(withoutLinks(context), withoutLinks(own))
		if err == nil && filepath.IsLocal(below) && mayExist(own) && rules.Match(filepath.ToSlash(below), true) != ignore.Ignored {
			fmt.Fprintf(output, "Warning: COPY can put Waypoint's tokens and state into the image: add the line %s to %s\n", below, file)
		}
	}
}

func withoutLinks(path string) string {
	resolved, _ := filepath.EvalSymlinks(path)
	return cmp.Or(resolved, path)
}
