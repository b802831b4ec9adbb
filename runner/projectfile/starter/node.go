package starter

import (
	"cmp"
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

// scripts reads the package.json, if there is one.
func (s sources) scripts() (scripts, error) {
	if !s.has("package.json") {
		return scripts{}, nil
	}
	text, err := s.read("package.json")
	if err != nil {
		return scripts{}, err
	}
	var manifest struct {
		Scripts scripts `json:"scripts"`
	}
	if err := json.Unmarshal(text, &manifest); err != nil {
		return scripts{}, errs.New(errs.Invalid, "package.json has a mistake: %w", err)
	}
	return manifest.Scripts, nil
}

// packageManager returns the command that installs the dependencies, and the program that runs scripts.
func (s sources) packageManager() (install, program string) {
	switch {
	case s.has(pnpmLock):
		return "corepack enable && pnpm install --frozen-lockfile", "pnpm"
	case s.has(yarnLock):
		return "corepack enable && yarn install", "yarn"
	case s.has(npmLock):
		return "npm ci", "npm"
	}
	return "npm install", "npm"
}

func (s sources) buildCommand() string {
	install, program := s.packageManager()
	return install + " && " + program + " run build"
}

func findNext(s sources) string {
	if strings.Contains(s.npm.Build, "next build") && s.siteOutput() == "" {
		return "package.json"
	}
	return ""
}

func findNode(s sources) string {
	if s.nodeCommand() == nil {
		return ""
	}
	return "package.json"
}

// nodeCommand returns the command that starts a server in Node.js, or nil.
func (s sources) nodeCommand() []string {
	_, program := s.packageManager()
	switch {
	case !s.has("package.json") || s.exportsNext():
		return nil
	case s.mentions(`"start:prod"\s*:`, "package.json"):
		return []string{program, "run", "start:prod"}
	case s.npm.startsServer():
		return []string{program, "start"}
	case s.has("server.js"):
		return []string{"node", "server.js"}
	case strings.Contains(s.npm.Build, "nuxt build"):
		return []string{"node", ".output/server/index.mjs"}
	case s.mentions(`@sveltejs/adapter-node`, "package.json"):
		return []string{"node", "build"}
	}
	if file, _ := s.search(`\.listen\(`, "index.js", "app.js"); file != "" {
		return []string{"node", file}
	}
	return nil
}

func (s sources) exportsNext() bool {
	return s.mentions(`output: *["']export["']`, s.glob("next.config.*")...)
}

func planNext(v *server) error {
	command := v.src.nodeCommand()
	if command == nil {
		command = []string{"npx", "next", "start"}
	}
	v.Ignored = []string{".next"}
	v.installNode(command)
	return nil
}

func planNode(v *server) error {
	v.installNode(v.src.nodeCommand())
	v.findFixedPort(`(?:\.listen\(|(?:const|let|var) (?:port|PORT) *= *)([1-9]\d{1,3})\b`)
	return nil
}

func (v *server) installNode(command []string) {
	const prismaSchema = "prisma/schema.prisma"
	v.Version = cmp.Or(v.src.value(`^v?(\d+)`, ".nvmrc", ".node-version"), v.src.value(`"node": *"[~^]?(\d+)`, "package.json"), "24")
	v.User = "node"
	v.Command = list(command)
	install, program := v.src.packageManager()
	build := []string{install}
	if v.src.has(prismaSchema) {
		build = append(build, "DATABASE_URL=file:unused npx prisma generate")
	}
	if v.src.npm.Build != "" {
		build = append(build, program+" run build")
	}
	v.run(append(build, "rm -rf ~/.npm", "chown -R node:node .")...)

	v.findUploads()
	if v.OwnDockerfile != "" { // Such images seldom have the tools for migrations.
		v.findDatabases()
		return
	}
	if script := v.src.value(`"((?:db:)?migrate)"\s*:`, "package.json"); script != "" {
		v.Migration = []string{program, "run", script}
	}
	if v.src.has(prismaSchema) { // A script would rather run "migrate dev", which may reset the database.
		v.Migration = []string{"npx", "prisma", "migrate", "deploy"}
	}
	if !v.src.mentions(`"sqlite"`, prismaSchema) || v.src.mentions(`"file:`, prismaSchema) {
		v.findDatabases()
		return
	}
	v.usesDataDir = true
	v.Env["DATABASE_URL"] = `"file:/data/app.db"`
	v.moved = map[string]string{"dev.db": "app.db", "prisma/dev.db": "app.db"}
}

// siteOutput returns the directory to which the build script writes a static site by default, or "" if that is unknown.
func (s sources) siteOutput() string {
	build := s.npm.Build
	switch {
	case s.exportsNext():
		return "out"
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
	dockerfile, err := render("site.Dockerfile", map[string]string{"Build": s.buildCommand(), "Output": output})
	return &Project{
		Text:  projectfile.DockerTemplate(s.name, s.name, "Dockerfile"),
		About: `with a static site. It publishes what the script "build" writes to ` + output + "/.",
		Files: []File{{Name: "Dockerfile", Text: dockerfile, About: "to build and serve the site."}},
	}, err
}
