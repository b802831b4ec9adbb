package starter

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclwrite"

	"waypoint/errs"
)

// recognizer knows a framework or a language whose programs are servers.
type recognizer struct {
	name     string
	language string
	// find returns the file that shows such a server, or "".
	find func(sources) string
	// dockerfile is the first part of a template's name. Without one, the server can only be named.
	dockerfile string
	// plan fills in what the server needs. It fails if it cannot tell what a new Dockerfile should start.
	plan func(*server) error
}

// recognizers returns the table of servers. The first row that fits counts.
func recognizers() []recognizer {
	return []recognizer{
		{"Django", "Python", findDjango, "python", planDjango},
		{"Rails", "Ruby", anyOf("bin/rails"), "rails", planRails},
		{"Laravel", "PHP", anyOf("artisan"), "php", planLaravel},
		{"Next.js", "Node.js", findNext, "node", planNext},
		{"FastAPI", "Python", findPython("FastAPI"), "python", planFastAPI},
		{"Flask", "Python", findPython("Flask"), "python", planFlask},
		{"PHP", "PHP", anyOf("public/index.php", "index.php"), "php", planPHP},
		{"Node.js", "Node.js", findNode, "node", planNode},
		{"Go", "Go", findGo, "go", planGo},
		{language: "Python", find: anyOf("requirements.txt", "pyproject.toml", "Pipfile", "app.py", "main.py", "[aw]sgi.py")},
		{language: "Ruby", find: anyOf("config.ru")},
		{language: "PHP", find: anyOf("composer.json", "*.php")},
		{language: "Go", find: anyOf("go.mod")},
		{language: "Rust", find: anyOf("Cargo.toml")},
		{language: "Java", find: anyOf("pom.xml", "build.gradle", "build.gradle.kts")},
		{language: "Elixir", find: anyOf("mix.exs")},
		{language: ".NET", find: anyOf("*.csproj", "*.sln")},
	}
}

// anyOf finds the first file that matches one of the patterns.
func anyOf(patterns ...string) func(sources) string {
	return func(s sources) string {
		if files := s.glob(patterns...); len(files) > 0 {
			return files[0]
		}
		return ""
	}
}

// finding is a recognizer that fits, with the file that shows it.
type finding struct {
	recognizer
	file string
}

func (f finding) String() string { return f.file + " belongs to an app in " + f.language }

// recognize returns the first finding for each language.
func (s sources) recognize() (found []finding) {
	for _, r := range recognizers() {
		if slices.ContainsFunc(found, func(f finding) bool { return f.language == r.language }) {
			continue
		}
		if file := r.find(s); file != "" {
			found = append(found, finding{r, file})
		}
	}
	return found
}

// unsure returns the error for sources that must become neither a static site nor the example app.
func unsure(seen string) error {
	return errs.New(errs.Invalid, "%s, but nothing says how to build and start it: add a Dockerfile, or a Procfile "+
		`with the line "web: COMMAND", and run "waypoint init" again in the app's directory`, seen)
}

// server is the plan for a server. The templates read its exported fields.
type server struct {
	src  sources
	mark string // the file by which it was recognized

	Name          string
	OwnDockerfile string            // the name of the user's Dockerfile, or empty
	Port          string            // a fixed port, or empty
	Secret        string            // what the variable secret_key generates, or empty
	Env           map[string]string // expressions of HCL
	Migration     []string
	Volumes       []string
	image
	storage

	files    []File
	warnings []string
}

// image is what a new Dockerfile and its .dockerignore say.
type image struct {
	Version string // of the language
	User    string
	Steps   []string // instructions that follow the copying of the sources
	Command string   // starts the server; for Go, it is the main package
	Public  string   // Apache's document root
	Assets  string   // the command that builds Laravel's assets
	Ignored []string
}

func (v *server) warn(format string, args ...any) {
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

func (v *server) run(commands ...string) {
	v.Steps = append(v.Steps, "RUN "+strings.Join(commands, " && "))
}

// fromServer proposes a project for a finding that has a plan.
func (s sources) fromServer(found finding, ownDockerfile string) (*Project, error) {
	v := &server{src: s, mark: found.file, Name: s.name, OwnDockerfile: ownDockerfile, Env: map[string]string{}}
	v.User = "app"
	if err := found.plan(v); err != nil && ownDockerfile == "" {
		return nil, err
	}
	about := fmt.Sprintf("with a %s app, as %s shows.", found.name, found.file)
	if ownDockerfile != "" {
		about += " It is built from the " + ownDockerfile + "."
		v.mountInOwnImage()
	} else {
		v.mountInNewImage()
		if err := v.addDockerfile(found.dockerfile); err != nil {
			return nil, err
		}
	}
	v.checkSecrets()
	if len(v.Migration) > 0 {
		about += fmt.Sprintf(" Before each release, it runs %q.", strings.Join(v.Migration, " "))
	}
	if len(v.Mounts) > 0 {
		about += " Only its files in " + strings.Join(v.Mounts, " and ") + " outlive a deployment."
	}
	text, err := render("server.hcl", v)
	return &Project{Text: string(hclwrite.Format([]byte(text))), About: about, Files: v.files, Warnings: v.warnings}, err
}

func (v *server) addDockerfile(kind string) error {
	skipsAssets := (kind == "python" || kind == "go" || kind == "php") && v.Assets == ""
	if skipsAssets && v.src.mentions(`"build"\s*:`, "package.json") {
		v.warn(`the Dockerfile does not run the script "build" of package.json: add that if the app needs it`)
	}
	if err := v.addFile(".dockerignore", "dockerignore", v, "to keep secrets and data out of the image."); err != nil {
		return err
	}
	return v.addFile("Dockerfile", kind+".Dockerfile", v, "to build and start the app. Edit it as you need.")
}

// addFile proposes a file, unless the user has one with that name.
func (v *server) addFile(name, template string, data any, about string) error {
	if v.src.has(name) {
		return nil
	}
	text, err := render(template, data)
	v.files = append(v.files, File{Name: name, Text: text, About: about})
	return err
}

// findFixedPort looks for the port of an app that ignores PORT, with a regular expression.
func (v *server) findFixedPort(expression string) {
	if v.OwnDockerfile == "" && !v.src.mentions(`env\.PORT\b|["']PORT["']`, v.src.code()...) {
		v.Port = v.src.value(expression, v.src.code()...)
	}
}
