package starter

import (
	"maps"
	"slices"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

// shop is a monorepo with two servers, a site, a mobile app, and the packages that they use.
func shop(more files) files {
	all := files{
		"package.json": `{"workspaces": ["apps/*", "packages/*", "examples/*"], "scripts": {"start": "turbo start", "postinstall": "sherif"}}`,
		npmLock:        "",
		exampleEnv:     "DATABASE_URL=\nBASE_URL=http://localhost:3000",

		"apps/web/package.json":    `{"name": "web", "scripts": {"build": "next build"}, "dependencies": {"db": "*", "ui": "*"}}`,
		"apps/api/package.json":    `{"name": "api", "scripts": {"start": "node main.js"}, "dependencies": {"db": "*"}}`,
		"apps/api/main.js":         `multer({dest: "uploads/"})`,
		"apps/docs/package.json":   `{"name": "docs", "scripts": {"build": "astro build"}}`,
		"apps/mobile/package.json": `{"name": "mobile", "scripts": {"dev": "expo start"}}`,
		"examples/a/package.json":  nodeStart,

		"packages/db/package.json":         `{"name": "db", "dependencies": {"pg": "8"}}`,
		"packages/db/prisma/schema.prisma": `provider = "postgresql"`,
		"packages/ui/package.json":         `{"name": "ui", "scripts": {"build": "vite build"}}`,
		"packages/ui/index.html":           "",
	}
	maps.Copy(all, more)
	return all
}

func TestTheRootOfAMonorepoGetsAllItsApps(t *testing.T) {
	project, apps, err := propose(t, shop(nil))
	must.NoError(t, err)
	if want := []string{"api", "docs", "web"}; !slices.Equal(apps, want) {
		t.Errorf("the apps are %q, want %q", apps, want)
	}
	wantTexts(t, project, `["apps/web", "Dockerfile.web*"]`, "== Dockerfile.docs.dockerignore", "/app/apps/docs/dist /srv",
		"(cd ../../packages/ui && npm run build)", "cd ../../packages/db && npx prisma migrate deploy", `database "db"`, "!db-2",
		"api-uploads:/app/apps/api/uploads", "var.url_of_api", "var.url_of_web", `"apps/mobile" is left out`, "!run postinstall")
}

func TestAnAppOfAMonorepoIsBuiltFromTheRoot(t *testing.T) {
	sources := shop(files{"pnpm-workspace.yaml": "packages: [apps/*, packages/*]", pnpmLock: "", ".nvmrc": "22"})
	project, apps, err := proposeIn(t, "apps/web", sources)
	must.NoError(t, err)
	if !slices.Equal(apps, []string{"shop"}) {
		t.Errorf("the apps are %q, want only shop", apps)
	}
	wantTexts(t, project, `= "../.."`, `watch = ["."]`, "FROM node:22", "pnpm install --frozen-lockfile", "pnpm --filter 'web^...'",
		"WORKDIR /app/apps/web", "== Dockerfile.dockerignore")
}

func TestAMonorepoKeepsItsOwnFiles(t *testing.T) {
	project, _, err := propose(t, shop(files{
		".dockerignore": "**/.env", "apps/web/Dockerfile": "RUN turbo prune web", "apps/api/Dockerfile": "COPY . .",
	}))
	must.NoError(t, err)
	wantTexts(t, project, `dockerfile = "apps/web/Dockerfile"`, `= "apps/api"`, `!= "apps/web"`+"\n", "!== Dockerfile.web", "!.dockerignore")
}

func TestARootThatRunsStaysOneApp(t *testing.T) {
	_, apps, err := propose(t, shop(files{"package.json": `{"workspaces": ["apps/*"], "scripts": {"start": "node apps/api/main.js"}}`}))
	if err != nil || !slices.Equal(apps, []string{"shop"}) {
		t.Errorf("the apps are %q, %v, want only shop", apps, err)
	}
}

func TestAMonorepoOfLibrariesIsRefused(t *testing.T) {
	_, _, err := propose(t, files{"package.json": `{"workspaces": ["lib"]}`, "lib/package.json": "{}"})
	if !errs.Is(err, errs.Invalid) {
		t.Errorf("the error is %v, want one of the kind Invalid", err)
	}
}
