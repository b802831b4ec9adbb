package starter

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestInitSaysWhatItKnows(t *testing.T) {
	const (
		astroServer = `{"scripts": {"build": "astro build"}, "dependencies": {"@astrojs/node": "9"}}`
		schema      = "createEnv({\n server: {\n  PAY_KEY: z\n   .string(),\n  LEVEL: z.string()\n   .default('info'),\n  AUTH_SECRET: z.string(),\n },\n" +
			" runtimeEnv: {\n  OTHER: process.env.OTHER,\n },\n})"
	)
	wantProposals(t, map[string]proposal{
		"Astro behind a proxy": {files{"package.json": astroServer, "astro.config.mjs": "adapter: node()"}, []string{"allowedDomains"}},
		"Astro that trusts it": {files{"package.json": astroServer, "astro.config.mjs": "adapter: node(), allowedDomains"}, []string{"!403"}},
		"a site with a page for each path": {
			files{"package.json": `{"scripts": {"build": "astro build"}}`},
			[]string{"/404.html", "!rewrite"},
		},
		"a single-page app": {
			files{"package.json": `{"scripts": {"build": "vite build"}}`, "index.html": "", "src/a.ts": "import.meta.env.VITE_API"},
			[]string{"rewrite @route /index.html", "ARG VITE_API"},
		},
		"a private package": {
			files{"package.json": nodeStart, ".npmrc": "//packages.example.com/:_authToken=${PACKAGES_TOKEN}\n"},
			[]string{"PACKAGES_TOKEN = var.packages_token", `PACKAGES_TOKEN)" && npm install`, "!config {"},
		},
		"services in a Procfile": {
			files{"package.json": nodeStart, "Procfile": "web: node a.js\nredis: redis-server\nmail: mailpit"},
			[]string{`use "redis"`, `!app "redis"`, `!app "mail"`, "process mail of the Procfile is left out"},
		},
		"a build that migrates": {
			files{"package.json": `{"scripts": {"build": "prisma migrate deploy && next build", "postbuild": "next-sitemap"}}`},
			[]string{`["sh", "-c", "prisma migrate deploy"]`, `$PATH" && next build && next-sitemap`},
		},
		"a build whose script migrates": {
			files{"package.json": `{"scripts": {"build": "run-s tables pages", "tables": "drizzle-kit migrate", "pages": "next build"}}`},
			[]string{`["sh", "-c", "npm run tables"]`, `$PATH" && npm run pages`},
		},
		"queries in SQL": {
			files{"package.json": nodeStart, prismaSchema: `provider = "sqlite"`, "prisma/sql/users.sql": ""},
			[]string{"file:unused && npx prisma migrate deploy && npx prisma generate --sql"},
		},
		"a schema of variables": {
			files{"package.json": `{"scripts": {"build": "next build"}}`, "src/env.ts": schema},
			[]string{`variable "pay_key"`, "id=PAY_KEY", "id=AUTH_SECRET", `!variable "auth_secret"`, "!LEVEL", "!OTHER"},
		},
	})
}

func TestComposeFileWithoutTheAppIsNamed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) { must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }
	write("compose.yaml", "services: {db: {image: 'postgres:17'}}")
	if got := MissingApp(dir); got != "" {
		t.Errorf("without sources, MissingApp = %q, want nothing", got)
	}

	write("pom.xml", "")
	if got := MissingApp(dir); !strings.Contains(got, "pom.xml") {
		t.Errorf("MissingApp = %q, want it to name pom.xml", got)
	}
}
