package starter

import (
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/textfile"
	"waypoint/internal/within"
)

const (
	maxText    = 1 << 20 // the size of the largest file that is read, in bytes
	maxLock    = 8 << 20 // likewise, for a lock file
	maxDepth   = 6       // the most parts that a listed path has
	maxEntries = 5000    // the number of listed paths after which no further directory is read
)

var (
	// plainPath matches a relative path that needs no quoting in a shell, a Dockerfile or a project file.
	plainPath = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)
	// plainName matches the name of a package that needs no more than single quotes.
	plainName = regexp.MustCompile(`^(@[\w.-]+/)?\w[\w.-]*$`)
	// unlisted matches the names of what does not belong to the running app's own code or data.
	unlisted     = regexp.MustCompile(`^(\..*|node_modules|vendor|v?env|__pycache__|tmp|tests?|testdata|test_.*|.*_test\.go|.*\.(test|spec)\.\w+|(vitest|jest)\..*)$`)
	settingsName = regexp.MustCompile(`^(config/)?(config|settings|default|production|app)\.(ya?ml|toml|json|ini)$`)
	commentLine  = regexp.MustCompile(`(?m)^[ \t]*(#|// ).*$`)
)

// sources is the directory of a new project.
type sources struct {
	dir   string
	name  string   // of the project
	files []string // with slashes, those nearest to the top first
	dirs  []string // likewise
	npm   manifest
	// member is nil unless the app is a package of a monorepo.
	member *member
	// processes has the commands of the Procfile, and processNames has their names in its order.
	processes    map[string]string
	processNames []string
}

func listSources(dir, name string) sources {
	s := sources{dir: dir, name: name, dirs: []string{"."}}
	for i := 0; i < len(s.dirs) && len(s.files)+len(s.dirs) < maxEntries; i++ {
		parent := s.dirs[i]
		if isUploads(parent) || strings.Count(parent, "/")+1 >= maxDepth {
			continue
		}
		entries, _ := os.ReadDir(filepath.Join(dir, parent)) // The build reports a directory that it cannot read.
		for _, entry := range entries {
			switch {
			case unlisted.MatchString(entry.Name()):
			case entry.IsDir():
				s.dirs = append(s.dirs, path.Join(parent, entry.Name()))
			case entry.Type().IsRegular():
				s.files = append(s.files, path.Join(parent, entry.Name()))
			}
		}
	}
	return s
}

// root returns the sources that have the lock file, and are the context of the build.
func (s sources) root() sources {
	if s.member != nil {
		return s.member.root
	}
	return s
}

// has reports whether any of the files exists.
func (s sources) has(files ...string) bool {
	return slices.ContainsFunc(files, func(file string) bool { return s.is(file, fs.FileMode.IsRegular) })
}

// is reports whether a path exists, and has a type. A link counts only if it stays among the sources, because a runner
// reads the repositories of strangers.
func (s sources) is(name string, hasType func(fs.FileMode) bool) bool {
	full, _ := filepath.Abs(filepath.Join(s.dir, name))
	dir, _ := filepath.Abs(s.root().dir)
	info, err := os.Stat(full)
	return err == nil && hasType(info.Mode()) && within.Dir(dir, full)
}

// glob returns the files that match the patterns.
func (s sources) glob(patterns ...string) (files []string) {
	for _, pattern := range patterns {
		matches, _ := fs.Glob(os.DirFS(s.dir), pattern) // The patterns are valid.
		files = append(files, matches...)
	}
	return slices.DeleteFunc(files, func(file string) bool { return !s.has(file) })
}

// withExtension returns the listed files that have one of the extensions.
func (s sources) withExtension(extensions ...string) []string {
	isOther := func(file string) bool { return !slices.Contains(extensions, path.Ext(file)) }
	return slices.DeleteFunc(slices.Clone(s.files), isOther)
}

// settings returns the listed files in which apps keep their settings.
func (s sources) settings() []string {
	isOther := func(file string) bool { return !settingsName.MatchString(file) }
	return slices.DeleteFunc(slices.Clone(s.files), isOther)
}

// code returns the listed files in which servers are programmed.
func (s sources) code() []string {
	return s.withExtension(".py", ".rb", ".php", ".go", ".js", ".mjs", ".cjs", ".ts", ".tsx", ".jsx", ".rs", ".java", ".ex", ".cs")
}

func (s sources) read(file string) ([]byte, error) {
	if !s.has(file) {
		return nil, errs.New(errs.NotFound, "there is no file %s", file)
	}
	limit := maxText
	if path.Ext(file) == ".lock" {
		limit = maxLock
	}
	text, err := textfile.ReadRegular(filepath.Join(s.dir, file), limit)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read %s: %w", file, err)
	}
	return text, nil
}

// text returns a file without its lines of comments. A file that is missing or too large is empty.
func (s sources) text(file string) string {
	text, _ := s.read(file)
	return commentLine.ReplaceAllString(string(text), "")
}

// head returns the beginning of a file of any size, or "".
func (s sources) head(file string) string {
	const size = 1 << 10
	if !s.has(file) {
		return ""
	}
	opened, err := os.Open(filepath.Join(s.dir, file))
	if err != nil {
		return ""
	}
	defer opened.Close()
	text, _ := io.ReadAll(io.LimitReader(opened, size)) // What was read is enough.
	return string(text)
}

// values returns the last group of each match of a regular expression in the files.
func (s sources) values(expression string, files ...string) (groups []string) {
	compiled := regexp.MustCompile(expression)
	for _, file := range files {
		for _, match := range compiled.FindAllStringSubmatch(s.text(file), -1) {
			groups = append(groups, match[len(match)-1])
		}
	}
	return groups
}

// search returns the first of the files in which a regular expression matches, and the last group of that match.
func (s sources) search(expression string, files ...string) (file, group string) {
	compiled := regexp.MustCompile(expression)
	for _, file := range files {
		if match := compiled.FindStringSubmatch(s.text(file)); match != nil {
			return file, match[len(match)-1]
		}
	}
	return "", ""
}

// value is like search, and returns only the group.
func (s sources) value(expression string, files ...string) string {
	_, group := s.search(expression, files...)
	return group
}

// mentions reports whether a regular expression matches in any of the files.
func (s sources) mentions(expression string, files ...string) bool {
	file, _ := s.search(expression, files...)
	return file != ""
}
