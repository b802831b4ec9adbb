package starter

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// proposal is a case of wantProposals. The proposal must not have the texts that begin with "!".
type proposal struct {
	files files
	want  []string
}

func wantProposals(t *testing.T, cases map[string]proposal) {
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			project, _, err := propose(t, c.files)
			must.NoError(t, err)
			wantTexts(t, project, c.want...)
		})
	}
}

func wantTexts(t *testing.T, project *Project, texts ...string) {
	t.Helper()
	all := project.Text + project.About + strings.Join(project.Warnings, "\n")
	for _, file := range project.Files {
		all += "\n== " + file.Name + "\n" + file.Text
	}
	for _, want := range texts {
		text, isUnwanted := strings.CutPrefix(want, "!")
		if strings.Contains(all, text) == isUnwanted {
			t.Errorf("want %q in\n%s", want, all)
		}
	}
}

const (
	manage    = `os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")`
	flaskApp  = "app = Flask(__name__)\n"
	nodeStart = `{"scripts": {"start": "node app.js"}}`
)

func TestScriptsMayHaveComments(t *testing.T) {
	wantProposals(t, map[string]proposal{
		"a list": {files{"package.json": `{"scripts": {"//": ["a", "note"], "start": "node app.js"}}`}, []string{`"run", "start"`}},
	})
}

func TestImagesHaveVersionsThatTheAppAllows(t *testing.T) {
	node := func(more string) string { return `{"scripts": {"start": "node app.js"}, ` + more + "}" }
	wantProposals(t, map[string]proposal{
		"engines":          {files{"package.json": node(`"engines": {"npm": "9", "node": ">=18 <21"}`)}, []string{"FROM node:20\n"}},
		"an open range":    {files{"package.json": node(`"engines": {"node": ">=14"}`)}, []string{"FROM node:24\n"}},
		"an exact Node.js": {files{"package.json": node(`"engines": {"node": "22.11.0"}`)}, []string{"FROM node:22.11.0\n"}},
		"asdf":             {files{"package.json": nodeStart, ".tool-versions": "ruby 3.3.0\nnodejs 22.1.0"}, []string{"FROM node:22\n"}},
		"requires-python":  {files{"app.py": flaskApp, "pyproject.toml": `requires-python = ">=3.11,<3.12"`}, []string{"FROM python:3.11\n"}},
		"old pins":         {files{"app.py": flaskApp, "requirements.txt": "greenlet==3.0.1\nmultidict==6.0.4"}, []string{"FROM python:3.11\n"}},
		"Bundler":          {files{"bin/rails": "", "Gemfile": `ruby "~> 3.2.0"`, "config/storage.yml": ""}, []string{"FROM ruby:3.2\n", "libvips"}},
		"Composer": {
			files{"index.php": "", "composer.json": `{"require": {"php": "^8.1", "ext-odd": "*"}}`,
				"composer.lock": `{"packages": [{"require": {"php": "7.4 - 8.2", "ext-gd": "*", "ext-redis": "*", "ext-dom": "*"}}]}`},
			[]string{"FROM php:8.2-apache", "libpng-dev", "docker-php-ext-install gd mysqli", "pecl install redis", `extension "odd"`, "! dom"},
		},
		"pnpm":   {files{"package.json": nodeStart, pnpmLock: "lockfileVersion: '9.0'", ".nvmrc": "26"}, []string{"force pnpm@10 ", "!corepack"}},
		"Yarn 4": {files{"package.json": nodeStart, yarnLock: "__metadata:\n  version: 8"}, []string{"cli-dist@4 ", "--immutable"}},
		"a named Yarn": {
			files{"package.json": node(`"packageManager": "yarn@3.6.1+sha1.ab"`), ".yarn/releases/a.cjs": ""},
			[]string{"cli-dist@3.6.1 ", ".yarn/releases .yarn/releases"},
		},
		"Bun": {
			files{"package.json": `{"scripts": {"dev": "bun run --hot src/index.ts"}}`, "bun.lock": ""},
			[]string{"force bun@1 ", `CMD ["bun", "src/index.ts"]`},
		},
	})
}

func TestNoServerForDevelopmentIsStarted(t *testing.T) {
	scripts := func(start, build string) string {
		return `{"scripts": {"start": "` + start + `", "build": "` + build + `"}}`
	}
	const angular = `{"projects": {"shop": {"architect": {"build": {"builder": "@angular/build:application"}}}}}`
	wantProposals(t, map[string]proposal{
		"Next.js": {files{"package.json": scripts("next dev", "next build")}, []string{`CMD ["npx", "next", "start"]`, "for development"}},
		"a server that builds first": {
			files{"package.json": scripts("npm run build && node dist/server.js", "vite build"), "index.html": ""},
			[]string{`CMD ["npm", "run", "start"]`},
		},
		"nodemon":    {files{"package.json": scripts("nodemon ./bin/www", "")}, []string{`CMD ["node", "bin/www"]`}},
		"Angular":    {files{"package.json": scripts("ng serve", "ng build"), "angular.json": angular}, []string{"/app/dist/shop/browser /srv"}},
		"Eleventy":   {files{"package.json": scripts("npx @11ty/eleventy --serve", "npx @11ty/eleventy")}, []string{"/app/_site /srv"}},
		"Docusaurus": {files{"package.json": scripts("docusaurus start", "docusaurus build")}, []string{"/app/build /srv"}},
		"nested scripts": {
			files{"package.json": `{"scripts": {"build": "run-p check 'build:*'", "build:site": "vite build"}}`, "index.html": ""},
			[]string{"with a static site", "/app/dist /srv"},
		},
		"Astro": {
			files{"package.json": `{"scripts": {"start": "astro dev", "build": "astro build"}, "dependencies": {"@astrojs/node": "9"}}`,
				"astro.config.mjs": "adapter: node()"},
			[]string{"an Astro app", "dist/server/entry.mjs", "!static site"},
		},
		"SvelteKit": {
			files{"package.json": `{"scripts": {"build": "vite build"}, "devDependencies": {"@sveltejs/kit": "^2.1"}}`,
				"svelte.config.js": "import adapter from '@sveltejs/adapter-auto'"},
			[]string{"adapter-node@5", "s,@sveltejs/adapter-auto,", `CMD ["node", "build"]`, "PROTOCOL_HEADER"},
		},
		"a Compose file for the laptop": {
			files{"package.json": nodeStart, "compose.yaml": "services: {db: {image: 'postgres:17'}, mail: {image: axllent/mailpit}}"},
			[]string{"compose.yaml only starts services for your computer", "FROM node"},
		},
	})
}

func TestOnlyFilesForDevelopmentAreLeftOut(t *testing.T) {
	for text, want := range map[string]bool{
		"services: {db: {image: postgres}}":                                               true,
		"services: {app: {build: ./vendor/laravel/sail, environment: {LARAVEL_SAIL: 1}}}": true,
		"services: {db: {image: postgres}, web: {build: .}}":                              false,
		"services: {db: {image: postgres}, web: {image: shop/web}}":                       false,
		"{include: [other.yaml], services: {db: {image: postgres}}}":                      false,
	} {
		dir := t.TempDir()
		must.NoError(t, os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte(text), 0o600))
		if LaptopFile(dir) != "" {
			t.Errorf("%s is left out, although there are no sources", text)
		}
		must.NoError(t, os.WriteFile(filepath.Join(dir, "artisan"), nil, 0o600))
		if (LaptopFile(dir) != "") != want {
			t.Errorf("%s: want left out: %t", text, want)
		}
	}
}

func TestWorkersAndDatabasesAreWired(t *testing.T) {
	const rails8 = "default:\n  adapter: postgresql\nproduction:\n  primary: &main\n    database: a\n  queue:\n    database: b\n"
	wantProposals(t, map[string]proposal{
		"Rails 8": {
			files{"bin/rails": "", railsDatabases: rails8, railsProduction: "config.active_job.queue_adapter = :solid_queue"},
			[]string{"solid_queue:start", `QUEUE_DATABASE_URL = "postgresql://app:${var.database_password}@db/app_queue`, "!PRIMARY_"},
		},
		"Sidekiq": {files{"bin/rails": "", "Gemfile": `gem "sidekiq"`, "Dockerfile": ""}, []string{`entrypoint = ["bundle", "exec", "sidekiq"]`, `use "redis"`}},
		"Laravel": {
			files{"artisan": "", "routes/console.php": "", exampleEnv: "DB_CONNECTION=pgsql\nQUEUE_CONNECTION=database"},
			[]string{`variable = "DB_URL"`, "queue:work", "schedule:run", "SIGTERM", "pcntl"},
		},
		"Symfony": {
			files{"bin/console": "", "composer.json": `{"require": {"symfony/framework-bundle": "8"}}`, ".env": "DATABASE_URL=postgresql://a",
				"config/packages/messenger.yaml": "transports:\n  async: a", "migrations/Version1.php": ""},
			[]string{"\n!.env\n", "messenger:consume", "doctrine:migrations:migrate", `use "postgres"`, "FallbackResource", "!.env stays out"},
		},
		"a Procfile": {
			files{"app.py": flaskApp + "sqlite3.connect('a.db'); environ['REDIS_URL']", "requirements.txt": "rq", "uploads/.keep": "",
				"Procfile": "web: gunicorn app:app --bind \"0:${PORT}\"\nmail: rq worker ${QUEUE}\nrelease: flask init"},
			[]string{`\"0:${PORT}\""]`, `app "mail"`, "RQ_REDIS_URL", "$${QUEUE}", `"flask init"`, "uploads:/app/uploads", "data:/data", "!pack"},
		},
		"a Procfile of Sinatra":            {files{"config.ru": "", "package.json": "{}", "Procfile": "web: bundle exec puma"}, []string{`use "pack"`}},
		"a Procfile with arguments for Go": {files{"go.mod": "", "a.go": "package main", "Procfile": "web: bin/a serve"}, []string{`use "pack"`}},
		"Laravel without a volume for SQLite": {
			files{"artisan": "", "Dockerfile": "", exampleEnv: "QUEUE_CONNECTION=database"},
			[]string{"nothing runs the app's jobs", "!queue:work"},
		},
		"Action Cable without its gem": {files{"bin/rails": "", "config/cable.yml": "production:\n  adapter: redis"}, []string{`!use "redis"`}},
		"Celery": {
			files{"manage.py": manage, "shop/celery.py": "app = Celery('shop')", "requirements.txt": "celery[redis]"},
			[]string{`"shop.celery", "worker"`, `variable = "CELERY_BROKER_URL"`},
		},
		"Drizzle": {
			files{"package.json": `{"scripts": {"start": "node ."}, "devDependencies": {"drizzle-kit": "1"}}`, exampleEnv: "DATABASE_URL=file:dev.db",
				"src/db/migrations/meta/_journal.json": "", "src/a.test.ts": "sqlite('test.db')"},
			[]string{"file:/data/app.db", `"drizzle-kit", "migrate"`, "!test.db"},
		},
		"variables": {
			files{"package.json": `{"scripts": {"build": "next build"}, "dependencies": {"postgres": "3"}}`,
				"lib/a.ts": "postgres(process.env.POSTGRES_URL); pay(process.env.PAY_KEY!); if (process.env.EXTRA!== '') {}",
				exampleEnv: "POSTGRES_URL=\nPAY_KEY=x\nEXTRA=\nAUTH_SECRET=\nBASE_URL=http://localhost:3000\nNEXT_PUBLIC_NAME="},
			[]string{`variable = "POSTGRES_URL"`, "id=PAY_KEY", `variable "pay_key"`, "= var.secret_key", "= var.url", "also lists EXTRA:", "ARG NEXT_PUBLIC_NAME"},
		},
	})
}

func TestDependenciesAreInstalledBeforeTheSourcesAreCopied(t *testing.T) {
	for install, sources := range map[string]files{
		"npm pkg delete scripts.prepare && npm ci": {"package.json": `{"scripts": {"start": "node .", "prepare": "husky"}}`, npmLock: ""},
		"pnpm install":         {"package.json": `{"scripts": {"build": "astro build"}}`, pnpmLock: "", "pnpm-workspace.yaml": "packages:\n  - '.'\n"},
		"pip install -r":       {"app.py": flaskApp, "requirements.txt": "flask"},
		"bundle install":       {"bin/rails": "", "Gemfile": ""},
		"--no-autoloader":      {"artisan": "", "composer.json": "{}"},
		"go mod download":      {"go.mod": "", "main.go": "package main"},
		"!npm install":         {"package.json": `{"scripts": {"start": "node ."}, "workspaces": ["lib"]}`},
		"!-r requirements.txt": {"app.py": flaskApp, "requirements.txt": "-r common.txt"},
		"!pip install -r":      {"app.py": flaskApp, "requirements.txt": "-e ."},
	} {
		project, _, err := propose(t, sources)
		must.NoError(t, err)
		command, needsSources := strings.CutPrefix(install, "!")
		before, after, _ := strings.Cut(textOf(project, "Dockerfile"), " . .\n")
		if strings.Contains(before, command) == needsSources || strings.Contains(after, command) != needsSources || strings.Contains(after, "chown -R") {
			t.Errorf("%s is misplaced in\n%s", command, textOf(project, "Dockerfile"))
		}
	}
}

func TestLinksDoNotLeadOutOfTheSources(t *testing.T) {
	outside, dir := filepath.Join(t.TempDir(), "private"), t.TempDir()
	must.NoError(t, os.WriteFile(outside, []byte("PRIVATE_NAME=1"), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "package.json"), []byte(nodeStart), 0o600))
	must.NoError(t, os.Symlink(outside, filepath.Join(dir, exampleEnv)))
	project, err := For(dir, dir, "shop")
	must.NoError(t, err)
	if len(project.Warnings) > 0 {
		t.Errorf("it warns: %q", project.Warnings)
	}
}
