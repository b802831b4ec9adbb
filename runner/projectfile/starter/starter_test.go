package starter

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

type files map[string]string

// propose returns the proposal for some files, and the apps of its project file.
func propose(t *testing.T, sources files) (*Project, []string, error) {
	t.Helper()
	return proposeIn(t, ".", sources)
}

// proposeIn is like propose, for a directory among the files.
func proposeIn(t *testing.T, below string, sources files) (*Project, []string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range sources {
		must.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	project, err := For(dir, filepath.Join(dir, below), "shop")
	if err != nil {
		return nil, nil, err
	}
	path := filepath.Join(dir, below, projectfile.FileName)
	must.NoError(t, os.WriteFile(path, []byte(project.Text), 0o600))
	outline, err := projectfile.LoadOutline(path, "")
	must.NoError(t, err)
	return project, outline.Apps, nil
}

func TestSourcesChooseTheBuilder(t *testing.T) {
	const (
		server = `{"scripts": {"start": "node app.js", "build": "vite build"}}`
		vite   = `{"scripts": {"build": "tsc && vite build"}}`
		react  = `{"scripts": {"start": "react-scripts start", "build": "react-scripts build"}}`
	)
	for name, c := range map[string]struct {
		files                        files
		builder, dockerfile, warning string
	}{
		"nothing":          {files{}, "exec", "", ""},
		"Dockerfile":       {files{"Dockerfile": "", "Procfile": "?", "index.html": ""}, "docker", "", ""},
		"page":             {files{"index.html": ""}, "files", "", ""},
		"page with tools":  {files{"index.html": "", "package.json": "\ufeff{}"}, "files", "", ""},
		"page of a server": {files{"index.html": "", "package.json": server, npmLock: ""}, "docker", "npm run build", ""},
		"server.js":        {files{"index.html": "", "package.json": "{}", "server.js": ""}, "docker", `["node", "server.js"]`, ""},
		"index.js":         {files{"package.json": "{}", "index.js": ""}, "pack", "", "lock file"},
		"Procfile":         {files{"index.html": "", "Procfile": "web: x", ".env": ""}, "pack", "", ".env stays out"},
		"Vite":             {files{"index.html": "", "package.json": vite, pnpmLock: ""}, "docker", "pnpm run build", ""},
		"SvelteKit":        {files{"package.json": vite, yarnLock: ""}, "pack", "", `script "start"`},
		"Rails":            {files{"Dockerfile": "", "config/database.yml": "adapter: sqlite3"}, "docker", "", "SQLite"},
		"Rails with MySQL": {files{"Dockerfile": "", "config/database.yml": "# no SQLite"}, "docker", "", ""},
		"Sinatra":          {files{"Procfile": "web: x", "config.ru": "", "app.rb": "db.sqlite3"}, "pack", "", "app.rb"},
		"uploads":          {files{"Dockerfile": "", "config/filesystems.php": ""}, "docker", "", "uploads"},
		"React":            {files{"package.json": react}, "docker", "/app/build /srv", ""},
	} {
		t.Run(name, func(t *testing.T) {
			project, _, err := propose(t, c.files)
			must.NoError(t, err)
			_, uses, _ := strings.Cut(project.Text, `  use "`)
			builder, _, _ := strings.Cut(uses, `"`)
			matches := func(got, want string) bool { return strings.Contains(got, want) && (got == "") == (want == "") }
			if builder != c.builder || !matches(textOf(project, "Dockerfile"), c.dockerfile) || !matches(strings.Join(project.Warnings, "\n"), c.warning) {
				t.Errorf("got %+v", project)
			}
		})
	}
}

func TestServersBecomeNeitherSitesNorExamples(t *testing.T) {
	for want, sources := range map[string]files{
		"requirements.txt belongs to an app in Python": {"index.html": "", "requirements.txt": "flask", "app.py": ""},
		"manage.py belongs to an app in Django":        {"requirements.txt": "Django", "manage.py": ""},
		"mail.php belongs to an app in PHP":            {"mail.php": "", "index.html": "", "package.json": "{}"},
		"server.js belongs to a server":                {"server.js": "", "index.html": ""},
		`"api/app.py" belongs to a program`:            {"api/app.py": "app = Flask(__name__)", "api/requirements.txt": ""},
		"the programs cmd/a, cmd/b":                    {"go.mod": "", "cmd/a/a.go": "package main", "cmd/b/b.go": "package main"},
		"shop.csproj belongs to an app in .NET":        {"shop.csproj": ""},
	} {
		if _, _, err := propose(t, sources); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestProcessesBecomeApps(t *testing.T) {
	project, apps, err := propose(t, files{"Procfile": "# note\r\nMail_Worker: a\r\n\r\nrelease: b\r\nweb:c\r\nconsole: d\r\nweb: e"})
	must.NoError(t, err)
	if !slices.Equal(apps, []string{"web", "mail-worker"}) {
		t.Errorf("the apps are %q", apps)
	}
	web, worker, _ := strings.Cut(project.Text, `app "mail-worker"`)
	for text, isForWeb := range map[string]bool{"before_release": true, "enabled = false": false, "depends_on": false, `process_type = "web"`: true} {
		if strings.Contains(web, text) != isForWeb || strings.Contains(worker, text) == isForWeb {
			t.Errorf("%s is misplaced in\n%s", text, project.Text)
		}
	}
}

func FuzzSourcesGiveValidProjectOrMistake(f *testing.F) {
	for _, seed := range []string{"", "web", "web:", "_: x", "1: x\n2: y\nrelease: z", `a"${b}: x`, "\xff", "null", `{"scripts": []}`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, name := range []string{"Procfile", "package.json"} {
			_, apps, err := propose(t, files{name: text})
			if len(apps) == 0 && !errs.Is(err, errs.Invalid) {
				t.Errorf("%s has no apps, and the error %v", name, err)
			}
		}
	})
}
