//go:build frameworks

package frameworks

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// binDir holds the binaries of this run. It is set once, before any test.
var binDir string

func TestMain(m *testing.M) {
	os.Exit(dockerd.Main(func() int { return harness.Main(&binDir, m.Run) }))
}

// project says how a new project is made, and what it serves.
type project struct {
	name  string
	image string
	// script makes the project in a container of the image. /projects has the files that a developer would write.
	script string
	// notes is the path that stores the body of a POST as a row and as an upload, and shows both for a GET.
	notes string
	// static is the directory whose files are served below /static.
	static string
	// statuses are the answers for further paths.
	statuses map[string]int
}

const (
	newDjango = `django-admin startproject shop .
		python manage.py startapp notes
		echo 'INSTALLED_APPS += ["notes"]' >>shop/settings.py
		cp -r /projects/django/. .
		python manage.py makemigrations
		python manage.py migrate`

	// The line "# syntax" would need Docker Hub.
	newRails = `rails new . --asset-pipeline=propshaft --skip-{bundle,git,bootsnap,javascript,jbuilder,test,dev-gems,rubocop,brakeman}
		sed -i '/^# syntax/d' Dockerfile
		sed -i '/tzinfo-data/d; /"debug"/d' Gemfile
		bundle install --local
		bin/rails generate model Note text:string file:attachment
		bin/rails active_storage:install db:migrate
		cp -r /projects/rails/. .`
)

func projects() []project {
	const python, php, node = "python:3.13", "php:8.4-apache", "node:24"
	return []project{
		{"Django", python, newDjango, "/notes/", "notes/static", map[string]int{"/static/admin/css/base.css": 200}},
		{"Rails", "ruby", newRails, "/notes", "public/static", nil},
		{"RailsWithoutDockerfile", "ruby", newRails + "; rm Dockerfile .dockerignore", "/notes", "public/static", nil},
		{"Laravel", php, "cp -r /projects/laravel/. .", "/notes", "public/static", map[string]int{"/artisan": 404}},
		{"PHP", php, "cp -r /projects/php/. .", "/", "static", map[string]int{"/notes.db": 403, "/uploads/note.php": 403}},
		{"Flask", python, "cp -r /projects/flask/. .", "/notes/", "static", nil},
		{"FastAPI", python, "cp -r /projects/fastapi/. .", "/notes/", "static", nil},
		{"Node", node, "cp -r /projects/node/. .; npm init --yes", "/notes", "static", nil},
		{"Next", node, "cp -r /cache/next/shop/. /projects/next/. .", "/notes", "public/static", map[string]int{"/": 200}},
		{"Go", "golang:1-trixie", "go mod init shop; cp -r /projects/go/. .", "/notes/", "static", nil},
	}
}

func TestNewProjectsKeepARowAndAnUpload(t *testing.T) {
	dockerd.Need(t)
	cache := filepath.Join(cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test"), "frameworks")
	harness.Prints(t, exec.CommandContext(t.Context(), "testdata/images/make", cache), 0, "")
	added, err := filepath.Abs("testdata/projects")
	must.NoError(t, err)
	for _, p := range projects() {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			dockerd.Docker(t, "run", "--rm", "--network=none", "--workdir=/shop", "--volume="+dir+":/shop",
				"--volume="+added+":/projects:ro", "--volume="+cache+":/cache:ro", p.image, "bash", "-ec", "exec >&2; "+p.script)
			p.deployTwice(t, dir)
		})
	}
}

func (p project) deployTwice(t *testing.T, dir string) {
	c := harness.ForTest(t, binDir)
	c.NodeArgs = func(int) []string { return []string{"-url-proxies=127.0.0.0/8"} }
	must.NoError(t, c.Start(t.Context(), 1))
	c.WorkDir = dir
	waypoint := func(args ...string) { harness.Prints(t, c.Command(t.Context(), args...), 0, "") }
	name := strings.ToLower(p.name)
	b := &browser{t: t, addr: c.Nodes[0].URL, host: name + ".localhost"}
	up := func(version string) {
		must.NoError(t, os.MkdirAll(filepath.Join(dir, p.static), 0o755))
		must.NoError(t, os.WriteFile(filepath.Join(dir, p.static, "version.txt"), []byte(version), 0o644))
		waypoint("up")
		b.sees("/static/version.txt", version)
	}

	must.NoError(t, os.WriteFile(filepath.Join(dir, ".env"), []byte("PASSWORD=private\n"), 0o600))
	waypoint("init", "-name="+name)
	defer func() {
		if t.Failed() {
			waypoint("logs")
		}
		waypoint("destroy", "-auto-approve")
	}()
	up("first")
	b.sees(p.notes, "")
	b.request(http.MethodPost, p.notes, "kept", http.StatusOK)
	up("second")
	b.sees(p.notes, "row=kept upload=kept")
	for path, status := range p.statuses {
		b.request(http.MethodGet, path, "", status)
	}
	waypoint("exec", "-app="+name, "--", "test", "-d", p.static, "-a", "!", "-e", ".env", "-a", "!", "-e", "config/master.key")
}

// browser visits an app through a proxy that terminates TLS. It sends back cookies, and the token against CSRF.
type browser struct {
	t          *testing.T
	addr, host string
	token      string
	cookies    []*http.Cookie
}

func (b *browser) request(method, path, body string, status int) string {
	b.t.Helper()
	request, err := http.NewRequestWithContext(b.t.Context(), method, "http://"+b.addr+path, strings.NewReader(body))
	must.NoError(b.t, err)
	request.Host = b.host
	request.Header.Set("Content-Type", "text/plain")
	request.Header.Set("Origin", "https://"+b.host)
	request.Header.Set("X-Forwarded-Proto", "https")
	request.Header.Set("X-CSRF-Token", b.token)
	request.Header.Set("X-CSRFToken", b.token)
	for _, cookie := range b.cookies {
		request.AddCookie(cookie)
	}
	response, err := http.DefaultTransport.RoundTrip(request)
	must.NoError(b.t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	must.NoError(b.t, err)
	if response.StatusCode != status {
		b.t.Fatalf("%s %s: got %s, want %d\n%.1000s", method, path, response.Status, status, page)
	}
	b.token, b.cookies = response.Header.Get("Token"), response.Cookies()
	return string(page)
}

func (b *browser) sees(path, want string) {
	b.t.Helper()
	if got := b.request(http.MethodGet, path, "", http.StatusOK); got != want {
		b.t.Fatalf("%s shows %q, want %q", path, got, want)
	}
}
