package starter

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"waypoint/errs"
)

var nodeProgram = regexp.MustCompile(`\b(node|npm|npx|pnpm|yarn|bun)\s`)

// hasOtherLanguage reports whether package.json may only have the tools for the assets of another app.
func (s sources) hasOtherLanguage() bool {
	return anyOf("go.mod", "Gemfile", "config.ru", "composer.json", "Cargo.toml", "pom.xml", "build.gradle*", "mix.exs", "*.csproj")(s) != ""
}

func findNext(s sources) string {
	if strings.Contains(s.npm.commands("build"), "next build") && !s.exportsNext() {
		return "package.json"
	}
	return ""
}

func (s sources) exportsNext() bool {
	return s.mentions(`output: *["']export["']`, s.glob("next.config.*")...)
}

func findSvelteKit(s sources) string {
	if s.npm.uses("@sveltejs/kit") && s.svelteAdapter() != "static" {
		return "package.json"
	}
	return ""
}

func (s sources) svelteConfigs() []string { return s.glob("svelte.config.*", "vite.config.*") }

// svelteAdapter returns the end of the name of the adapter that SvelteKit uses, such as "node", or "".
func (s sources) svelteAdapter() string {
	return s.value(`["']@sveltejs/adapter-(\w+)["']`, append(s.svelteConfigs(), "package.json")...)
}

// findAstro finds an Astro app that has a server.
func findAstro(s sources) string {
	hasAdapter := s.npm.uses("@astrojs/node") && s.mentions(`adapter:`, s.glob("astro.config.*")...)
	if hasAdapter || s.mentions(`output: *["'](server|hybrid)["']`, s.glob("astro.config.*")...) {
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

// nodeCommand returns the command that starts a server in Node.js or Bun, or nil.
func (s sources) nodeCommand() []string {
	program := s.packageManager().program
	// Such a script only adds restarts to the command for production.
	watched := regexp.MustCompile(`^(nodemon|node --watch|bun(?: run)? --(?:watch|hot)(?: run)?) +(?:\./)?([\w./-]+)$`).
		FindStringSubmatch(cmp.Or(s.npm.Scripts.Start, s.npm.Scripts.byName["dev"]))
	switch {
	case !s.has("package.json") || s.exportsNext():
		return nil
	case s.processes["web"] != "" && s.hasOtherLanguage() && !nodeProgram.MatchString(s.processes["web"]):
		return nil
	case s.processes["web"] != "":
		return shell(s.processes["web"])
	case s.npm.Scripts.byName["start:prod"] != "":
		return []string{program, "run", "start:prod"}
	case s.npm.startsServer("start"):
		return []string{program, "run", "start"}
	case watched != nil && strings.HasPrefix(watched[1], "bun"):
		return []string{"bun", watched[2]}
	case watched != nil && (!strings.HasSuffix(watched[2], ".ts") || watched[1] != "nodemon"):
		return []string{"node", watched[2]}
	case s.has("server.js"):
		return []string{"node", "server.js"}
	case regexp.MustCompile(`nux[ti] build`).MatchString(s.npm.commands("build")), s.npm.uses("nitro") && s.npm.Scripts.Build != "":
		return []string{"node", ".output/server/index.mjs"}
	}
	if file, _ := s.search(`Bun\.serve\(|import \{[^}]*\bserve\b[^}]*\} from ["']bun["']`, "index.ts", "server.ts", "src/index.ts"); file != "" {
		return []string{"bun", file}
	}
	if file, _ := s.search(`\.listen\(`, "index.js", "app.js"); file != "" {
		return []string{"node", file}
	}
	return nil
}

// ownCommandOr returns the command for production that the app names, or else that of its framework.
func (v *server) ownCommandOr(usual ...string) []string {
	if v.src.processes["web"] != "" || v.src.npm.startsServer("start") || v.src.npm.Scripts.byName["start:prod"] != "" {
		return v.src.nodeCommand()
	}
	if v.src.npm.Scripts.Start != "" && v.OwnDockerfile == "" {
		v.warn(`the script "start" runs a server for development, so the Dockerfile runs %q instead`, strings.Join(usual, " "))
	}
	return usual
}

func planNext(v *server) error {
	v.Ignored = []string{".next"}
	v.planJavaScript(v.ownCommandOr(append(v.src.packageManager().exec, "next", "start")...), "rm -rf .next/cache")
	return nil
}

func planSvelteKit(v *server) error {
	v.Ignored = []string{".svelte-kit", "build"}
	v.Env["PROTOCOL_HEADER"] = `"x-forwarded-proto"`
	v.Env["BODY_SIZE_LIMIT"] = `"64M"`
	if adapter := v.src.svelteAdapter(); adapter != "node" && v.OwnDockerfile == "" {
		config, _ := v.src.search(`@sveltejs/adapter-`, v.src.svelteConfigs()...)
		if config == "" || !slices.Contains([]string{"auto", "vercel", "netlify"}, adapter) || !plainPath.MatchString(config) {
			return errs.New(errs.Invalid, `this SvelteKit app needs the adapter "@sveltejs/adapter-node": add that package, `+
				`import it in the app's configuration, and run "waypoint init" again`)
		}
		// Outside of the app, the adapter changes neither package.json nor the lock file.
		majors := map[string]string{"1": "1", "2": "5"}
		major := cmp.Or(majors[regexp.MustCompile(`\d+`).FindString(v.src.npm.version("@sveltejs/kit"))], "6")
		v.Tools = append(v.Tools, run("npm install --prefix /opt/adapter --legacy-peer-deps @sveltejs/adapter-node@"+major, "rm -rf ~/.npm"))
		v.Steps = append(v.Steps, run("sed -i 's,@sveltejs/adapter-"+adapter+",/opt/adapter/node_modules/@sveltejs/adapter-node/index.js,' "+config))
		v.warn("%s names the adapter for other hosts (%s), so the Dockerfile builds with @sveltejs/adapter-node instead", config, adapter)
	}
	v.planJavaScript(v.ownCommandOr("node", "build"))
	return nil
}

func planAstro(v *server) error {
	if !v.src.npm.uses("@astrojs/node") {
		return errs.New(errs.Invalid, `this Astro app renders pages on a server, which needs the adapter for Node.js: `+
			`run "npx astro add node", and then "waypoint init" again`)
	}
	v.Ignored = []string{".astro", "dist"}
	v.Env["HOST"] = `"0.0.0.0"`
	// See https://docs.astro.build/en/reference/configuration-reference/#securityalloweddomains
	if !v.src.mentions(`allowedDomains`, v.src.glob("astro.config.*")...) {
		v.warn(`behind a proxy, Astro refuses forms with 403 until its configuration names the site's domains: ` +
			`add security: { allowedDomains: [{ hostname: "www.example.com" }] } there`)
	}
	v.planJavaScript(v.ownCommandOr("node", "dist/server/entry.mjs"))
	return nil
}

func planNode(v *server) error {
	v.planJavaScript(v.src.nodeCommand())
	v.findFixedPort(`(?:\.listen\(|(?:const|let|var) (?:port|PORT) *= *|Bun\.serve\(\{\s*port: *)([1-9]\d{1,3})\b`)
	return nil
}

// planJavaScript does what all servers in JavaScript have in common. The cleanups follow the build.
func (v *server) planJavaScript(command []string, cleanups ...string) {
	manager := v.src.packageManager()
	v.Version = v.src.nodeVersion()
	v.User = "node"
	v.Command = command
	v.installPackages(&v.stageSteps)
	if command[0] == "bun" && !strings.Contains(strings.Join(v.Tools, " "), " bun@") {
		v.Tools = append(v.Tools, run("npm install --global bun@1", "rm -rf ~/.npm"))
	}
	v.findUploads()
	v.planNodeServices()
	v.findVariables(`(?:process\.env|import\.meta\.env|Bun\.env|\benv)\.`)
	if script := v.src.npm.firstScript("worker", "start:worker", "worker:start"); v.src.npm.startsServer(script) {
		v.addWorker("worker", manager.program, "run", script)
	}

	var build []string
	if schema := v.src.nearest(prismaSchema); schema != "" {
		build = append(build, in(prismaDir(schema), v.generateClient(schema)))
	}
	own, migrations := v.src.buildSteps()
	build = slices.Concat(build, v.usedBuilds(), own)
	if len(build) > 0 {
		v.addBuild(append(build, cleanups...)...)
	}
	if v.OwnDockerfile == "" { // Other images seldom have the tools for migrations.
		v.planMigration(migrations)
	}
}

// planNodeServices gives the app its databases.
func (v *server) planNodeServices() {
	schema := v.src.nearest(prismaSchema)
	settings := append([]string{schema, v.src.nearest(exampleEnv)}, v.src.allCode()...)
	if v.src.links("bullmq", "bull", "ioredis", "redis") && v.src.mentions(`\bREDIS_URL\b`, settings...) {
		v.addDatabase(redis, "REDIS_URL")
		if _, required := v.src.schema(); slices.Contains(required, "REDIS_URL") {
			v.placeholders = append(v.placeholders, "REDIS_URL=redis://localhost")
		}
	}
	provider := v.src.value(`provider\s*=\s*"(sqlite|postgresql|mysql|mongodb)"`, schema)
	variable := v.src.value(`(?:env\W{1,3}|(?m:^))((?:\w+_)?(?:POSTGRES|DATABASE|PG|DB)_?(?:URL|URI|CONNECTION_STRING))\b`, settings...)
	variable = cmp.Or(variable, "DATABASE_URL")
	_, examples := v.src.examples()
	isPrismaSQLite := provider == "sqlite" && !v.src.mentions(`"file:`, schema)
	switch {
	case provider == "postgresql" || (provider == "" && v.src.links("pg", "postgres", "pg-promise") && v.src.sqliteSign() == ""):
		v.addDatabase(postgres, variable)
		v.placeholders = append(v.placeholders, variable+"=postgresql://localhost/unused")
		if !v.src.mentions(`\b`+variable+`\b`, settings...) {
			v.warn("the app does not seem to read %s, which has the address of its PostgreSQL: let it do that", variable)
		}
	case (isPrismaSQLite || strings.HasPrefix(examples[variable], "file:")) && v.OwnDockerfile == "":
		v.usesDataDir = true
		v.Env[variable] = `"file:/data/app.db"`
		v.placeholders = append(v.placeholders, variable+unusedFile)
		v.moved = map[string]string{"dev.db": "app.db", "prisma/dev.db": "app.db"}
	case provider == "mysql" || provider == "mongodb":
		v.warnOfDatabaseServer(provider)
	case v.src.npm.uses("mysql", "mysql2", "mongoose", "mongodb") && v.src.sqliteSign() == "":
		v.warnOfDatabaseServer(v.src.value(`"(mysql|mongo)(?:2|ose|db)?"\s*:`, "package.json"))
	default:
		v.findDatabases()
	}
}
