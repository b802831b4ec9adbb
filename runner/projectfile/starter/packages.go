package starter

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
)

// This file reads package.json, and installs the packages of JavaScript.

// The lock files of the package managers.
const (
	npmLock  = "package-lock.json"
	yarnLock = "yarn.lock"
	pnpmLock = "pnpm-lock.yaml"
)

var (
	// scriptCall matches the part of a script that runs other scripts.
	scriptCall   = regexp.MustCompile(`\b(?:run-[sp]|npm-run-all2?|npm run|pnpm|yarn|bun run)\s[^&|;]*`)
	buildCommand = regexp.MustCompile(`[\w-]+ (build|check|sync)\b`)
	// developmentServer matches the commands that are not meant to serve visitors.
	developmentServer = regexp.MustCompile(`(^|[\s/])((vite|parcel|react-scripts|vue-cli-service|astro|nodemon|ts-node-dev|` +
		`webpack-dev-server|--watch|--hot)(\s|$)|(next|nux[ti]|remix|react-router|vinxi|wrangler) dev|(next|nuxt)$|` +
		`(ng|webpack) serve|docusaurus start|gatsby develop|tsx watch|eleventy.* --serve)`)
)

// manifest is a package.json.
type manifest struct {
	Name            string            `json:"name"`
	Scripts         scripts           `json:"scripts"`
	Dependencies    map[string]string `json:"dependencies"`
	DevDependencies map[string]string `json:"devDependencies"`
	PackageManager  string            `json:"packageManager"`
	Workspaces      json.RawMessage   `json:"workspaces"`
}

// scripts are the scripts of a package.json. Start and Build say what kind of app it is.
type scripts struct {
	Start  string `json:"start"`
	Build  string `json:"build"`
	byName map[string]string
}

// UnmarshalJSON skips other entries that are not strings, because people write comments as lists.
func (s *scripts) UnmarshalJSON(text []byte) error {
	var entries map[string]any
	if err := json.Unmarshal(text, &entries); err != nil {
		return err
	}
	s.byName = map[string]string{}
	for name, entry := range entries {
		if command, ok := entry.(string); ok {
			s.byName[name] = command
		}
	}
	type fields scripts // It lacks this method.
	return json.Unmarshal(text, (*fields)(s))
}

// manifest reads the package.json, if there is one.
func (s sources) manifest() (m manifest, err error) {
	if !s.has("package.json") {
		return m, nil
	}
	text, err := s.read("package.json")
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(text, &m); err != nil {
		return manifest{}, errs.New(errs.Invalid, "package.json has a mistake: %w", err)
	}
	return m, nil
}

// version returns the range in which the app depends on a package, or "".
func (m manifest) version(name string) string {
	return cmp.Or(m.Dependencies[name], m.DevDependencies[name])
}

// uses reports whether the app depends on any of the packages.
func (m manifest) uses(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return m.version(name) != "" })
}

// firstScript returns the first of the names that a script has, or "".
func (m manifest) firstScript(names ...string) string {
	if at := slices.IndexFunc(names, func(name string) bool { return m.Scripts.byName[name] != "" }); at >= 0 {
		return names[at]
	}
	return ""
}

// commands returns the text of a script, and of the scripts that it runs, each on its own line.
func (m manifest) commands(script string) string {
	all := slices.Sorted(maps.Keys(m.Scripts.byName))
	reached := []string{script}
	var lines []string
	for i := 0; i < len(reached); i++ {
		lines = append(lines, m.Scripts.byName[reached[i]])
		for _, word := range strings.Fields(strings.Join(scriptCall.FindAllString(m.Scripts.byName[reached[i]], -1), " ")) {
			for _, name := range all {
				if isCalled, _ := path.Match(strings.Trim(word, `"'`), name); isCalled && !slices.Contains(reached, name) {
					reached = append(reached, name)
				}
			}
		}
	}
	return strings.TrimSpace(strings.Join(lines, "\n"))
}

// startsServer reports whether a script exists, and runs something other than a server for development.
func (m manifest) startsServer(script string) bool {
	commands := buildCommand.ReplaceAllString(m.commands(script), "")
	return m.Scripts.byName[script] != "" && !slices.ContainsFunc(strings.Split(commands, "\n"), developmentServer.MatchString)
}

// packageManager is a program that installs packages and runs scripts.
type packageManager struct {
	program string
	tool    string // the package of npm that has the program; empty for npm itself
	install string
	exec    []string // runs the program of a package
}

// packageManager returns the app's package manager, in a version that reads its lock file. Corepack is not used, because
// Node.js lacks it from version 25 on, and because it takes the newest version unless the app names one.
func (s sources) packageManager() packageManager {
	s = s.root()
	declared := regexp.MustCompile(`^(pnpm|yarn|bun)@(\d+\.\d+\.\d+)`).FindStringSubmatch(s.npm.PackageManager)
	var name, version string
	if declared != nil {
		name, version = declared[1], declared[2]
	}
	orElse := func(lock, frozen, plain string) string {
		if s.has(lock) {
			return frozen
		}
		return plain
	}
	switch {
	case name == "pnpm" || (name == "" && s.has(pnpmLock)):
		install := orElse(pnpmLock, "pnpm install --frozen-lockfile", "pnpm install")
		return packageManager{"pnpm", "pnpm@" + cmp.Or(version, s.pnpmVersion()), install, []string{"pnpm", "exec"}}
	case name == "yarn" || (name == "" && s.has(yarnLock)):
		version = cmp.Or(version, s.yarnVersion())
		if strings.HasPrefix(version+".", "1.") {
			return packageManager{"yarn", "yarn@" + version, "yarn install --frozen-lockfile && yarn cache clean", []string{"yarn"}}
		}
		return packageManager{"yarn", "@yarnpkg/cli-dist@" + version, orElse(yarnLock, "yarn install --immutable", "yarn install"), []string{"yarn"}}
	case name == "bun" || (name == "" && s.has("bun.lock", "bun.lockb")):
		return packageManager{"bun", "bun@" + cmp.Or(version, "1"), "bun install --frozen-lockfile", []string{"bun", "x"}}
	}
	return packageManager{"npm", "", orElse(npmLock, "npm ci", "npm install") + " && rm -rf ~/.npm", []string{"npx"}}
}

// pnpmVersion returns the major version of pnpm for a lock file.
func (s sources) pnpmVersion() string {
	// From version 10 on, pnpm compiles only the packages that the app has approved.
	needsCompiler := s.npm.uses("better-sqlite3", "sqlite3", "bcrypt", "argon2", "canvas")
	hasSettingsOf10 := s.has("pnpm-workspace.yaml") || s.mentions(`onlyBuiltDependencies`, "package.json")
	switch format := s.head(pnpmLock); {
	case strings.HasPrefix(format, "---"):
		return "11"
	case strings.Contains(format, "lockfileVersion: 5"):
		return "7"
	case strings.Contains(format, "lockfileVersion: '6"):
		return "8"
	case needsCompiler && !hasSettingsOf10:
		return "9"
	}
	return "10"
}

// yarnVersion returns the major version of Yarn for a lock file.
func (s sources) yarnVersion() string {
	switch format := regexp.MustCompile(`__metadata:\s+version: (\d+)`).FindStringSubmatch(s.head(yarnLock)); {
	case format == nil:
		return "1"
	case slices.Contains([]string{"4", "5", "6"}, format[1]):
		return "3"
	}
	return "4"
}

// nodeVersion returns a tag of the image "node" that the app allows.
func (s sources) nodeVersion() string {
	codenames := map[string]string{"hydrogen": "18", "iron": "20", "jod": "22"}
	declared, _, _ := strings.Cut(s.declaredVersion("node(?:js)?", ".nvmrc", ".node-version"), ".")
	allowed := s.value(`"(?:engines|volta)"\s*:\s*\{[^}]*"node"\s*:\s*"([^"]+)"`, "package.json")
	if s.member != nil && declared+allowed == "" {
		return s.root().nodeVersion()
	}
	candidates := []string{"24", "22", "26", "20", "18", "16"}
	return cmp.Or(declared, codenames[s.value(`^lts/(\w+)`, ".nvmrc")], allowedVersion(candidates, allowed), candidates[0])
}

// installPackages adds the installation of the app's packages to a stage of the Dockerfile that has Node.js.
func (v *server) installPackages(to *stageSteps) {
	manager := v.src.packageManager()
	tools := []string{manager.tool}
	if regexp.MustCompile(`(^|\s)bun\s`).MatchString(v.src.npm.commands("start") + "\n" + v.src.npm.commands("build")) {
		tools = append(tools, cmp.Or(regexp.MustCompile(`^bun@.*`).FindString(manager.tool), "bun@1"))
	}
	tools = slices.DeleteFunc(slices.Compact(tools), func(tool string) bool { return tool == "" })
	if len(tools) > 0 {
		// Some images have a Yarn of their own, which --force replaces.
		to.Tools = append(to.Tools, run("npm install --global --force "+strings.Join(tools, " "), "rm -rf ~/.npm"))
	}
	mounts := v.tokenMounts(to)
	if v.src.member != nil {
		v.installFromRoot(to, run(mounts+manager.install))
		return
	}
	hasMembers := len(v.src.npm.Workspaces) > 0 || v.src.mentions(`(?m)^packages:\s*(?:- *["']?\.["']?\s*)?(?:- |\[) *["']?(?:\./)?\w`, "pnpm-workspace.yaml")
	if hasMembers || v.src.mentions(`"(file|link|portal|workspace):`, "package.json") {
		to.Steps = append(to.Steps, run(mounts+manager.install))
		return
	}
	manifests := []string{npmLock, yarnLock, pnpmLock, "bun.lock", "bun.lockb",
		".npmrc", ".yarnrc", ".yarnrc.yml", "pnpm-workspace.yaml", ".pnpmfile.cjs", "bunfig.toml", "patches",
		".yarn/releases", ".yarn/plugins", ".yarn/patches"}
	to.Install = append(to.Install, v.copyFirst("package.json", manifests...)...)
	// The app's own scripts need its sources, so they run afterward.
	var own []string
	for _, script := range []string{"preinstall", "install", "postinstall", "prepare"} {
		if v.src.npm.Scripts.byName[script] != "" {
			own = append(own, "scripts."+script)
		}
	}
	for _, script := range v.src.npm.installScripts() {
		to.Steps = append(to.Steps, run(manager.program+" run "+script))
	}
	if len(own) > 0 {
		manager.install = "npm pkg delete " + strings.Join(own, " ") + " && " + manager.install
	}
	to.Install = append(to.Install, run(mounts+manager.install))
}

// installScripts returns the scripts that follow an installation, without those that only serve developers.
func (m manifest) installScripts() []string {
	forDevelopers := regexp.MustCompile(`husky|lefthook|git[- ]hooks|git config|sherif|manypkg|syncpack`)
	return slices.DeleteFunc([]string{"install", "postinstall", "prepare"}, func(script string) bool {
		return m.Scripts.byName[script] == "" || forDevelopers.MatchString(m.commands(script))
	})
}

// tokenMounts returns the beginning of a RUN instruction that has the variables with which private packages are installed.
func (v *server) tokenMounts(to *stageSteps) string {
	root := v.src.root()
	names := root.values(`\$\{?([A-Z][A-Z0-9_]{0,60})\}?(?:["'\s]|$)`, ".npmrc", ".yarnrc", ".yarnrc.yml", "bunfig.toml")
	slices.Sort(names)
	names = slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "HOME" || name == "PWD" })
	if len(names) == 0 {
		return ""
	}
	if v.OwnDockerfile != "" {
		v.warn(`the packages are installed with %s, and "waypoint config set" does not reach builds: `+
			`use "secrets" in the build block`, some(names))
		return ""
	}

	for _, name := range names {
		v.Inputs = append(v.Inputs, input{name, "with which the build installs private packages"})
		v.BuildSecrets[name] = "var." + strings.ToLower(name)
		to.Tools = append(to.Tools, "ENV "+name+`=""`) // Yarn runs no script while its settings name an unset variable.
	}
	return exportSecrets(names, nil) + " && "
}

// addNode adds Node.js and the app's packages to a stage of another language.
func (v *server) addNode(to *stageSteps) {
	to.Tools = append(to.Tools, "COPY --from=node:"+v.src.nodeVersion()+"-slim /usr/local /usr/local")
	v.installPackages(to)
}
