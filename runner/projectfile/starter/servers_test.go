package starter

import (
	"testing"

	"waypoint/errs"
)

func textOf(project *Project, name string) string {
	for _, file := range project.Files {
		if file.Name == name {
			return file.Text
		}
	}
	return ""
}

func TestServersGetWhatTheyNeed(t *testing.T) {
	const (
		node      = nodeStart
		stages    = "FROM ruby AS base\nWORKDIR /rails\nFROM base AS build\nWORKDIR /tmp\nEXPOSE 81\nFROM base\nEXPOSE 80\n"
		databases = "default:\n  adapter: sqlite3\ntest:\n  database: storage/test.sqlite3\nproduction:\n  # A note.\n"
	)
	wantProposals(t, map[string]proposal{
		"Django": {
			files{"manage.py": manage, "shop/settings.py": "sqlite3\nMEDIA_ROOT = BASE_DIR / 'up'", "db.sqlite3": "", "up/a.png": ""},
			[]string{"from shop.settings import", `["data:/data"]`, "cp db.sqlite3 data:/db.sqlite3", "cp up/. data:/media", `"migrate"`},
		},
		"Django with PostgreSQL": {
			files{"manage.py": manage, "shop/settings.py": "django.db.backends.postgresql", ".python-version": "3.12.1"},
			[]string{"volumes = []", `use "postgres"`, "psycopg[binary]", "FROM python:3.12\n"},
		},
		"Django with a Dockerfile": {
			files{"manage.py": manage, "shop/settings.py": "sqlite3", "Containerfile": "WORKDIR /code"},
			[]string{"beside its code", `"Containerfile"`, "!FROM", "!WhiteNoise"},
		},
		"Flask": {
			files{"shop/__init__.py": "def create_app():\n  app = Flask(__name__)\n  app.instance_path", "instance/a.db": "", "migrations/alembic.ini": ""},
			[]string{"'shop:create_app()'", "instance:/app/instance", `"db", "upgrade"`, "!ln -sf"},
		},
		"FastAPI": {
			files{"app/main.py": "api = FastAPI()\nURL = 'sqlite:///./var/a.db'", "index.html": "", "Cargo.toml": ""},
			[]string{"app.main:api", `"var:/app/var"`, "Rust, which the project does not start", "!go along"},
		},
		"Rails 8": {
			files{"bin/rails": "", "Dockerfile": stages, railsDatabases: databases + "  primary:\n    database: storage/a.sqlite3", "storage/.keep": ""},
			[]string{"storage:/rails/storage", "= 80\n", "db:prepare", "!DATABASE_URL", "!go along"},
		},
		"Rails 7.0": {
			files{"bin/rails": "", railsDatabases: databases + "  database: db/production.sqlite3", "config/master.key": ""},
			[]string{"storage:/app/storage", "sqlite3:storage/", "RAILS_MASTER_KEY"},
		},
		"Rails with SQLite for development": {
			files{"bin/rails": "", railsDatabases: databases + "  adapter: mysql2"},
			[]string{"volumes = []", "server (mysql2)", "!DATABASE_URL"},
		},
		"Rails in an unknown directory": {
			files{"bin/rails": "", "Dockerfile": "FROM ruby\nWORKDIR /${HOME}", railsDatabases: databases},
			[]string{"volumes = []", "no WORKDIR"},
		},
		"Laravel": {
			files{"artisan": "", "package.json": `{"scripts": {"build": "vite build"}}`, ".env": "APP_KEY=private"},
			[]string{"AS assets", "/data/database.sqlite", "storage-app:/app/storage/app", ".env stays out", "!private"},
		},
		"PHP": {
			files{"public/index.php": `new PDO("sqlite:../a.db"); $to = "uploads/";`},
			[]string{"DocumentRoot /app/public", "/data/a.db a.db", "public-uploads:/app/public/uploads"},
		},
		"a route for uploads": {
			files{"package.json": `{"scripts": {"build": "next build"}}`, "app/uploads/[id]/route.ts": ""},
			[]string{"a Next.js app", "volumes = []"},
		},
		"an export of Next.js": {
			files{"package.json": `{"scripts": {"build": "next build", "start": "next start"}}`, "next.config.ts": `output: "export"`},
			[]string{"/app/out /srv"},
		},
		"Prisma": {
			files{"package.json": node, "prisma/schema.prisma": `provider = "sqlite"`},
			[]string{"file:/data/app.db", `"migrate", "deploy"`},
		},
		"a computed path": {
			files{"package.json": node, "app.js": "sqlite(path.join(dir, 'a.db')); multer(); app.listen(4000)"},
			[]string{"database is unclear", "directory is unclear", "= 4000", "!ln -sf"},
		},
		"an odd name": {files{"package.json": node, "$(a).db": ""}, []string{`data in "$(a).db"`, "!ln -sf"}},
		"the user's .dockerignore": {
			files{"package.json": node, ".dockerignore": "*.local", ".env": "", ".env.local": ""},
			[]string{".env can get into", ".env.local stays out", "!# Secrets"},
		},
		"Go": {
			files{"go.mod": "", "cmd/seed/a.go": "package main", "cmd/web/a.go": "package main\nhttp.ListenAndServe(\":8090\", nil)"},
			[]string{"/server ./cmd/web\n", "= 8090"},
		},
	})
}

func FuzzServersGiveValidProjectOrMistake(f *testing.F) {
	for _, seed := range []string{"", "WORKDIR /", "FROM\nWORKDIR /a\"${\nEXPOSE ${", `sqlite "../a.db" "_/uploads"`, "DB_CONNECTION=${"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, sources := range []files{
			{"bin/rails": "", "Dockerfile": text, railsDatabases: "adapter: sqlite3\n" + text},
			{"artisan": "", ".env": text},
			{"index.php": text},
			{"manage.py": text},
			{"package.json": nodeStart, exampleEnv: text, ".nvmrc": text, "app.js": text},
		} {
			if _, apps, err := propose(t, sources); len(apps) != 1 && !errs.Is(err, errs.Invalid) {
				t.Errorf("%q has the apps %q, and the error %v", sources, apps, err)
			}
		}
	})
}
