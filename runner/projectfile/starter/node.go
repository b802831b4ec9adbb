package starter

import (
	"encoding/json"
	"regexp"
	"strings"

	"waypoint/errs"
	"waypoint/runner/projectfile"
)

// The lock files of the package managers.
const (
	npmLock  = "package-lock.json"
	yarnLock = "yarn.lock"
	pnpmLock = "pnpm-lock.yaml"
)

// scripts are the scripts of a package.json that say what kind of app it is.
type scripts struct {
	Start string `json:"start"`
	Build string `json:"build"`
}

// startsServer reports whether the script "start" runs something other than a server for development.
func (s scripts) startsServer() bool {
	development := regexp.MustCompile(`(^|\s)(vite|parcel|react-scripts|vue-cli-service|astro)(\s|$)`)
	return s.Start != "" && !development.MatchString(s.Start)
}

func (s sources) fromPackage() (*Project, error) {
	text, err := s.read("package.json")
	if err != nil {
		return nil, err
	}
	var manifest struct {
		Scripts scripts `json:"scripts"`
	}
	if err := json.Unmarshal(text, &manifest); err != nil {
		return nil, errs.New(errs.Invalid, "package.json has a mistake: %w", err)
	}
	hasServer := manifest.Scripts.startsServer() || s.has("server.js")
	if !hasServer {
		if output := s.siteOutput(manifest.Scripts.Build); output != "" {
			return s.builtSite(output)
		}
		// Beside another server, the package only builds its assets.
		if err := s.refuseServer(); err != nil {
			return nil, err
		}
		if s.has("index.html") && manifest.Scripts == (scripts{}) {
			return s.staticSite()
		}
	}
	project, err := s.withBuildpacks("with a Node.js app, which buildpacks build.", app{Name: s.name})
	// Without a script, Heroku's buildpack starts server.js or index.js.
	if !hasServer && !s.has("index.js") {
		project.Warnings = append(project.Warnings,
			`package.json does not say how to run the app in production: let its script "start" do that`)
	}
	return project, err
}

// siteOutput returns the directory to which a build script writes a static site by default, or "" if that is unknown.
func (s sources) siteOutput(build string) string {
	switch {
	case strings.Contains(build, "react-scripts build"):
		return "build"
	case regexp.MustCompile(`(parcel|vue-cli-service|astro) build`).MatchString(build):
		return "dist"
	case strings.Contains(build, "vite build") && s.has("index.html"): // Frameworks with servers have no such page.
		return "dist"
	}
	return ""
}

// builtSite uses a Dockerfile, so that runners need no Node.js, and only the build's output gets into the image.
func (s sources) builtSite(output string) (*Project, error) {
	build := "npm install && npm run build"
	switch {
	case s.has(pnpmLock):
		build = "corepack enable && pnpm install --frozen-lockfile && pnpm run build"
	case s.has(yarnLock):
		build = "corepack enable && yarn install && yarn run build"
	case s.has(npmLock):
		build = "npm ci && npm run build"
	}
	dockerfile, err := render(dockerfileTemplate, map[string]string{"Build": build, "Output": output})
	return &Project{
		Text:       projectfile.DockerTemplate(s.name, s.name, "Dockerfile"),
		About:      `with a static site. It publishes what the script "build" writes to ` + output + "/.",
		Dockerfile: dockerfile,
	}, err
}
