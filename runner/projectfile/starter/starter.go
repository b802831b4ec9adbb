// Package starter proposes the first project file for a directory, from the sources that it has. It writes no files,
// and must not know Compose files, plugins or the cluster.
package starter

import (
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"waypoint/errs"
	"waypoint/internal/textfile"
	"waypoint/runner/projectfile"
)

// maxManifest is the size of the largest Procfile or package.json, in bytes.
const maxManifest = 1 << 20

var (
	//go:embed buildpacks.hcl.tmpl
	buildpacksTemplate string
	//go:embed static.hcl.tmpl
	staticTemplate string
	//go:embed Dockerfile.tmpl
	dockerfileTemplate string
)

// Project is a proposal for a directory.
type Project struct {
	Text       string   // the project file
	About      string   // ends the sentence "Wrote PATH ..."
	Dockerfile string   // the text of a new Dockerfile that the project needs, or empty
	Warnings   []string // what the user should look at before deploying
}

// For proposes a project with the given name, which must be valid. Without any sources that it knows, it proposes an
// example app. The error has the kind errs.Invalid if a Procfile or package.json has a mistake, or if nothing says how
// to build a server.
func For(dir, name string) (*Project, error) {
	s := sources{dir: dir, name: name}
	if dockerfile := projectfile.FindDockerfile(dir); dockerfile != "" {
		about := "with an app that is built from the " + dockerfile + "."
		text := projectfile.DockerTemplate(name, name, dockerfile)
		return &Project{Text: text, About: about, Warnings: s.storageWarnings()}, nil
	}
	if s.has("Procfile") {
		return s.fromProcfile()
	}
	if s.has("package.json") {
		return s.fromPackage()
	}
	if err := s.refuseServer(); err != nil {
		return nil, err
	}
	if s.has("index.html") {
		return s.staticSite()
	}
	const about = "with a working example app. Edit it for your own."
	return &Project{Text: projectfile.Template(name, name), About: about}, nil
}

// refuseServer returns an error if the directory has the sources of a server, which must not become a static site.
func (s sources) refuseServer() error {
	kind, file := s.server()
	if kind == "" {
		return nil
	}
	return errs.New(errs.Invalid, "%s belongs to an app in %s, but nothing says how to build and start it: "+
		`add a Dockerfile, or a Procfile with the line "web: COMMAND", and run "waypoint init" again`, file, kind)
}

// sources is the directory of a new project.
type sources struct {
	dir  string
	name string // of the project
}

// has reports whether any of the files exists.
func (s sources) has(files ...string) bool {
	return slices.ContainsFunc(files, func(file string) bool {
		info, err := os.Stat(filepath.Join(s.dir, file))
		return err == nil && info.Mode().IsRegular()
	})
}

func (s sources) read(file string) ([]byte, error) {
	text, err := textfile.ReadRegular(filepath.Join(s.dir, file), maxManifest)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read %s: %w", file, err)
	}
	return text, nil
}

// staticSite serves the directory with Caddy. The builder "files" dates all files to 1970, which Caddy takes for no
// date. nginx would send that date, and browsers would keep the pages of earlier deployments.
func (s sources) staticSite() (*Project, error) {
	text, err := render(staticTemplate, s.name)
	const about = `with a static site. It publishes all files in this directory, except for those that "ignore" lists.`
	return &Project{Text: text, About: about}, err
}

// app is an app that buildpacks build.
type app struct {
	Name        string
	ProcessType string // empty for the process that the buildpacks choose
	IsWorker    bool
	RunsRelease bool // it runs the process "release" before each release
}

func (s sources) withBuildpacks(about string, apps ...app) (*Project, error) {
	text, err := render(buildpacksTemplate, map[string]any{"Name": s.name, "Apps": apps})
	project := &Project{Text: text, About: about, Warnings: s.storageWarnings()}
	if s.has("package.json") && !s.has(npmLock, yarnLock, pnpmLock) {
		project.Warnings = append(project.Warnings,
			`the buildpacks install no dependencies without a lock file of npm, Yarn or pnpm: run "npm install" first`)
	}
	if s.has(".env") {
		project.Warnings = append(project.Warnings,
			`.env stays out of the image: set its variables with "waypoint config set"`)
	}
	return project, err
}

func render(source string, data any) (string, error) {
	parsed, err := template.New("").Parse(source)
	if err != nil {
		return "", fmt.Errorf("parse the template of a new project: %w", err)
	}
	var text strings.Builder
	err = parsed.Execute(&text, data)
	return text.String(), err
}
