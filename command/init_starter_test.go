package command

import (
	"strings"
	"testing"

	"waypoint/command/cli"
)

func TestInitWritesValidProjectsForSources(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"index.html", "", "with a static site"},
		{"artisan", "", "with a Laravel app"},
		{"app.py", "app = Flask(__name__)", ".dockerignore to keep secrets"},
		{"Procfile", "web: a\nworker: b\nrelease: c", "project shop with web, worker."},
		{"package.json", `{"scripts": {"start": "node ."}}`, "with a Node.js app"},
		{"package.json", `{"scripts": {"build": "astro build"}}`, "Dockerfile to build and serve"},
	} {
		w := newInitEnv(t)
		w.WriteFile(c.file, c.text)
		if stdout, _ := w.Exits(0, "init", "-name=shop"); !strings.Contains(stdout, c.want) || !strings.Contains(stdout, " is valid") {
			t.Errorf("%s: want %q in\n%s", c.file, c.want, stdout)
		}
	}
	w := newInitEnv(t)
	w.WriteFile("Procfile", "web: a\nworker b")
	w.Fails(cli.ExitFailure, "line 2 of the Procfile", "init")
}
