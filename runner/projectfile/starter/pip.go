package starter

import (
	"cmp"
	"io/fs"
	"slices"
	"strings"

	"github.com/Masterminds/semver/v3"
)

// This file chooses the version of Python, and installs an app's packages.

// requirementFiles returns the files in which an app lists its packages.
func (s sources) requirementFiles() []string {
	return s.glob("requirements.txt", "requirements/base.txt", "requirements/prod*.txt", "pyproject.toml", "Pipfile")
}

// requires reports whether the app lists a package that a regular expression matches.
func (s sources) requires(names string) bool {
	return s.mentions(`(?im)(?:^|["'])(?:`+names+`)(?:[\s"'=<>~!\[;]|$)`, s.requirementFiles()...)
}

// firstReleases has the first releases of some packages that install or start on a version of Python.
func firstReleases() map[string]map[string]string {
	return map[string]map[string]string{
		"3.13": {
			"psycopg2(?:-binary)?": "2.9.10", "greenlet": "3.1.0", "sqlalchemy": "2.0.31", "numpy": "2.1.0", "pandas": "2.2.3",
			"pillow": "10.4.0", "pydantic[-_]core": "2.20.0", "lxml": "5.3.0", "django": "4.1.0",
		},
		"3.12": {
			"psycopg2(?:-binary)?": "2.9.9", "greenlet": "3.0.0", "multidict": "6.0.5", "numpy": "1.26.0", "pandas": "2.1.1",
			"pillow": "10.0.0", "aiohttp": "3.9.0", "pyyaml": "6.0.1", "lxml": "4.9.3",
		},
	}
}

// pythonVersion returns a tag of the image "python" that the app allows, and on which its pinned packages work.
func (s sources) pythonVersion() string {
	declared := s.declaredVersion("python", ".python-version", "runtime.txt")
	if parts := strings.Split(declared, "."); len(parts) > 1 {
		return parts[0] + "." + parts[1]
	}
	allowed := s.value(`(?m)^(?:requires-python|python|python_version) *= *["']([^"']+)["']`, "pyproject.toml", "Pipfile")
	constraints := []string{allowed}
	for python, releases := range firstReleases() {
		for name, first := range releases {
			pinned, err := semver.NewVersion(s.value(`(?im)^`+name+`==(\d+(?:\.\d+){0,2})`, s.requirementFiles()...))
			if err == nil && pinned.LessThan(semver.MustParse(first)) {
				constraints = append(constraints, "<"+python)
			}
		}
	}
	candidates := []string{"3.13", "3.12", "3.14", "3.11", "3.10", "3.9", "3.8"}
	return cmp.Or(firstAllowed(candidates, constraints...), allowedVersion(candidates, allowed), candidates[0])
}

// installPython installs the app's requirements, and those of the packages that are then still missing.
func (v *server) installPython(packages ...string) {
	v.Version = v.src.pythonVersion()
	v.Ignored = []string{"**/__pycache__", ".venv", "venv"}
	const locked = "pip install -r /tmp/locked.txt"
	var files, commands []string
	switch requirements := anyOf("requirements.txt", "requirements/production.txt", "requirements/prod.txt")(v.src); {
	case v.src.has("uv.lock"):
		files = []string{"pyproject.toml", "uv.lock"}
		commands = []string{"pip install uv", "uv export --frozen --no-dev --no-hashes --no-emit-project >/tmp/locked.txt", locked}
	case requirements != "":
		files = append(v.src.glob("requirements.txt", "constraints.txt"), v.src.glob("requirements?*.txt")...)
		commands = []string{"pip install -r " + requirements}
	case v.src.has("poetry.lock"):
		files = []string{"pyproject.toml", "poetry.lock"}
		commands = []string{"pip install uv", "uvx --with poetry-plugin-export poetry export -o /tmp/locked.txt", locked}
	case v.src.has("Pipfile.lock"):
		files = []string{"Pipfile", "Pipfile.lock"}
		commands = []string{"pip install pipenv", "pipenv install --system --deploy"}
	case v.src.has("pyproject.toml"):
		files = []string{"pyproject.toml"}
		commands = []string{"pip install uv", "uv pip install --system -r pyproject.toml"}
	case v.OwnDockerfile == "":
		v.Steps = append(v.Steps, run("if [ -f requirements.txt ]; then pip install -r requirements.txt; fi"))
		v.warn("the image gets only the newest versions of these packages: %s. List what the app needs in requirements.txt",
			strings.Join(packages, " "))
	}
	if len(packages) > 0 {
		commands = append(commands, "pip install "+strings.Join(packages, " "))
	}
	v.addRequirements(slices.DeleteFunc(files, func(file string) bool { return !plainPath.MatchString(file) }), commands)
	if v.src.is("src", fs.FileMode.IsDir) && !v.src.has("src/__init__.py") {
		v.Steps = append(v.Steps, "ENV PYTHONPATH=/app/src")
	}
}

// addRequirements runs the commands before the sources are copied, unless the requirements refer to the sources.
func (v *server) addRequirements(files, commands []string) {
	const ownPackage = `(?m)^(-e +)?(\.|file:)|\{ *(path|workspace) *=|uv\.workspace|^dynamic *=.*dependencies`
	isLeftOut := func(file string) bool {
		return !slices.Contains(files, file) && !strings.HasPrefix(file, "requirements/")
	}
	included := v.src.values(`(?m)^(?:-[rc]|--requirement|--constraint)[ =]*(\S+)`, files...)
	nested := v.src.glob("requirements/*.txt")
	if v.src.mentions(ownPackage, slices.Concat(files, nested)...) || v.src.mentions(`\.\./`, nested...) || slices.ContainsFunc(included, isLeftOut) {
		v.Steps = slices.Insert(v.Steps, 0, run(commands...))
		return
	}
	if v.src.is("requirements", fs.FileMode.IsDir) {
		v.Install = append(v.Install, "COPY requirements requirements")
	}
	if len(files) > 0 {
		v.Install = append(v.Install, "COPY "+strings.Join(files, " ")+" ./")
	}
	v.Install = append(v.Install, run(commands...))
}
