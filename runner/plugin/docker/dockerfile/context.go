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

// notAPath matches the contexts and Dockerfiles that are no files: standard input, URLs and Git repositories.
var notAPath = regexp.MustCompile(`^(-$|\w+://|[\w.-]+@[\w.-]+:|github\.com/)`)

// localFiles returns the directory that is the context of a build, and the paths that its Dockerfile may have. Relative
// paths are resolved in dir. The context is empty if the context or the Dockerfile is not on this machine.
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
		// Podman looks for a named Dockerfile in the context too.
		return context, []string{absolute(b.Dockerfile), filepath.Join(context, b.Dockerfile)}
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
	context, dockerfiles := b.localFiles(dir)
	if context == "" {
		return nil
	}
	if !mayExist(context) {
		return errs.New(errs.Invalid, `use "docker": there is no directory %s: correct context`, context)
	}
	if !slices.ContainsFunc(dockerfiles, mayExist) {
		return errs.New(errs.Invalid,
			`use "docker": there is no file %s: set dockerfile, or build without one with use "pack"`, dockerfiles[0])
	}
	return nil
}

// warnOfOwnFolders prints a warning for each of Waypoint's own directories that the build can copy, as happens if the
// context is a home directory. Only .dockerignore can make the Docker CLI leave a directory out.
func (b *Body) warnOfOwnFolders(dir string, output io.Writer) {
	context, dockerfiles := b.localFiles(dir)
	if context == "" {
		return
	}
	file := dockerfiles[0] + ".dockerignore"
	if !mayExist(file) {
		file = filepath.Join(context, ".dockerignore")
	}
	text, _ := textfile.ReadRegular(file, maxIgnoreFile) // A file that cannot be read leaves nothing out.
	rules := ignore.ParseDocker(string(text))
	for _, own := range append(statedir.OwnPaths(), recoveryFilesIn(context)...) {
		relative, err := filepath.Rel(withoutLinks(context), withoutLinks(own))
		inContext := err == nil && filepath.IsLocal(relative) && mayExist(own)
		if inContext && rules.Match(filepath.ToSlash(relative), true) != ignore.Ignored {
			fmt.Fprintf(output, "Warning: COPY can put Waypoint's tokens and state into the image: "+
				"add the line %s to %s\n", relative, file)
		}
	}
}

// recoveryFilesIn returns the paths of the recovery files in a directory, without its subdirectories.
func recoveryFilesIn(dir string) (paths []string) {
	entries, _ := os.ReadDir(dir) // The build reports a context that cannot be read.
	for _, entry := range entries {
		if !entry.IsDir() && statedir.IsRecoveryFile(os.DirFS(dir), entry.Name(), entry) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths
}

func withoutLinks(path string) string {
	resolved, _ := filepath.EvalSymlinks(path)
	return cmp.Or(resolved, path)
}
