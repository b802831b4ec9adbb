package starter

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
)

// serverKind is a framework or a language whose programs are servers.
type serverKind struct {
	name string
	// marks are patterns for files, of which one must exist.
	marks []string
}

// serverKinds has the frameworks before their languages.
var serverKinds = []serverKind{
	{"Django", []string{"manage.py"}},
	{"Python", []string{"requirements.txt", "pyproject.toml", "Pipfile", "app.py", "main.py", "wsgi.py", "asgi.py"}},
	{"Rails", []string{"bin/rails"}},
	{"Ruby", []string{"config.ru"}},
	{"Laravel", []string{"artisan"}},
	{"PHP", []string{"composer.json", "index.php", "public/index.php"}},
	{"Go", []string{"go.mod"}},
	{"Rust", []string{"Cargo.toml"}},
	{"Java", []string{"pom.xml", "build.gradle", "build.gradle.kts"}},
	{"Elixir", []string{"mix.exs"}},
	{".NET", []string{"*.csproj", "*.sln"}},
}

// server returns the kind of server whose sources are in the directory, and the file that shows it. Both are empty if
// there is none.
func (s sources) server() (kind, file string) {
	for _, k := range serverKinds {
		if file := s.first(k.marks...); file != "" {
			return k.name, file
		}
	}
	return "", ""
}

// first returns the first file that matches one of the patterns, or "".
func (s sources) first(patterns ...string) string {
	for _, pattern := range patterns {
		matches, _ := fs.Glob(os.DirFS(s.dir), pattern) // The patterns are valid.
		if i := slices.IndexFunc(matches, func(file string) bool { return s.has(file) }); i >= 0 {
			return matches[i]
		}
	}
	return ""
}

// namesSQLite matches a line that names SQLite outside of a comment.
var namesSQLite = regexp.MustCompile(`(?im)^[^#\n]*sqlite`)

// storageWarnings says what the app may keep in its container, which each deployment replaces.
func (s sources) storageWarnings() []string {
	sign := s.first("*.sqlite", "*.sqlite3")
	for _, pattern := range []string{
		"config/database.yml", ".env.example", "*/settings.py", "prisma/schema.prisma",
		"package.json", "requirements.txt", "pyproject.toml", "go.mod", "Cargo.toml",
	} {
		file := s.first(pattern)
		// A file that is missing or too large gives no sign.
		if text, _ := s.read(file); sign == "" && namesSQLite.Match(text) {
			sign = file
		}
	}
	var kept []string
	if sign != "" {
		kept = append(kept, "a SQLite database, as "+sign+" shows")
	}
	if sign := s.first("config/storage.yml", "config/filesystems.php"); sign != "" {
		kept = append(kept, "uploads, as "+sign+" shows")
	}
	if len(kept) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the app may keep %s. Each deployment loses such files, unless they are in a volume: "+
		`add volumes = ["data:/PATH"] to its deploy block (see docs/guides/docker.md#volumes)`, strings.Join(kept, ", and "))}
}
