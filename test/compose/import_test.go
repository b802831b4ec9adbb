//go:build compose

package compose

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/command/oldhost"
	"waypoint/errs"
	"waypoint/internal/filetree"
	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// oldHost is the test's engine as the host that an import reads.
type oldHost struct {
	*testing.T
	home string
	site oldhost.Site
	dir  *oldhost.Directory
}

func (h *oldHost) Stream(ctx context.Context, in io.Reader, read func(io.Reader) error, script string, args ...string) error {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-euc", script, "sh"}, args...)...)
	cmd.Env = append(os.Environ(), "DOCKER_CONFIG="+h.home, "COMPOSE_PROJECT_NAME="+h.site.Project)
	cmd.Dir, cmd.Stdin, cmd.Stderr = h.home, in, &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, &stderr)
	}
	return read(bytes.NewReader(out))
}

func (h *oldHost) Run(ctx context.Context, script string, args ...string) (string, error) {
	var out strings.Builder
	read := func(r io.Reader) error {
		_, err := io.Copy(&out, r)
		return err
	}
	err := h.Stream(ctx, nil, read, script, args...)
	return strings.TrimSpace(out.String()), err
}

func (h *oldHost) run(script string, args ...string) {
	h.Helper()
	_, err := h.Run(h.Context(), script, args...)
	must.NoError(h, err)
}

const oldShop = `
x-box: &box {image: busybox, network_mode: none, stop_signal: SIGKILL}
services:
  web:
    <<: *box
    command: [sleep, "9999"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    volumes: [data:/data, ./media:/media:ro, ./site.conf:/site.conf, ./counter:/counter, ./logo:/logo]
  migrate: {<<: *box, command: ["true"]}
  examples: {<<: *box, command: ["true"], profiles: [setup], volumes: [data:/data]}
  crashed: {<<: *box, command: [touch, /queue/mail], volumes: [queue:/queue]}
volumes: {data: , queue: }
`

func startOldShop(t *testing.T) *oldHost {
	dockerd.Need(t)
	h := &oldHost{T: t, home: t.TempDir()}
	h.site = oldhost.Site{Shell: h, Project: "shop"}
	var err error
	h.dir, err = oldhost.OpenDirectory(t.TempDir(), "ssh://old/shop")
	must.NoError(t, err)
	t.Cleanup(func() {
		_, err := h.Run(context.Background(), `docker compose down --volumes`)
		must.NoError(t, err)
	})
	h.run(`mkdir -p cli-plugins shop/media; ln -s "$1" cli-plugins; cd shop; echo "$2" >compose.yaml
		echo film >media/film; echo on >site.conf; echo 0 >counter; printf '\211\0' >logo
		docker compose --profile setup up --detach
		docker wait shop-examples-1 shop-crashed-1
		docker exec shop-web-1 sh -c 'mkdir -p /app/state /app/empty /tmp
			echo 1 | tee /counter /app/state/orders /tmp/session /etc/generated.conf'`,
		dockerCompose{}.command(t.Context(), "").Path, oldShop)
	return h
}

// plan makes a plan, which must have items such as "left service:web".
func (h *oldHost) plan(want ...string) *oldhost.Plan {
	h.Helper()
	plan, err := h.site.Plan(h.Context(), h.dir)
	must.NoError(h, err)
	for _, text := range want {
		if !slices.ContainsFunc(plan.Items, func(item oldhost.Item) bool { return string(item.State)+" "+item.ID == text }) {
			h.Errorf("the plan lacks %q: %v", text, plan.Items)
		}
	}
	return plan
}

func (h *oldHost) wantWords(got []string, want string) {
	h.Helper()
	if strings.Join(got, " ") != want {
		h.Errorf("got %q, want %s", got, want)
	}
}

// wantOnly copies a source twice, which must result in one file.
func (h *oldHost) wantOnly(source oldhost.Source, name, content string) {
	h.Helper()
	to := h.TempDir()
	mirror := oldhost.Mirror{
		Shell: h, From: source.Dir, File: source.File, Container: source.Container,
		To: filetree.Dir{Path: to}, Progress: func(int64, int64) {},
	}
	for range 2 {
		must.NoError(h, os.WriteFile(filepath.Join(to, "stray"), nil, 0o600))
		must.NoError(h, mirror.Run(h.Context()))
	}
	h.run(`cd "$1"; ls -A >&2; [ "$(ls -A)" = "$2" ]; [ "$(cat "$2")" = "$3" ]`, to, name, content)
}

func TestImportAccountsForAllData(t *testing.T) {
	h := startOldShop(t)
	plan := h.plan("moves service:web", "moves service:migrate", "left service:examples", "moves mount:web:/media")
	h.wantWords(plan.OpenItems(), "service:crashed volume:shop_queue files:web:/app/state")
	h.wantWords(slices.Sorted(maps.Keys(plan.Volumes)), "data dir-media file-counter file-logo")
	if err := plan.CheckChoices(oldhost.Choices{Leave: []string{"mount:web:/meida"}}); !errs.Is(err, errs.NotFound) {
		t.Errorf("a mistyped item gives %v", err)
	}

	t.Log("The user decides, and edits a mount away.")
	h.dir.Choices.Add(oldhost.Choices{
		Leave: []string{"service:crashed", "mount:web:/logo"}, Take: []string{"volume:shop_queue", "files:web:/app/state"},
	})
	must.NoError(t, h.dir.Update(h.plan()))
	h.run(`sed -i s/dir-media:/renamed:/ "$1/compose.yaml"`, h.dir.Path)
	h.plan("open mount:web:/media")
	h.run(`sed -i /renamed:/d "$1/compose.yaml"`, h.dir.Path)
	plan = h.plan("left mount:web:/media")
	must.NoError(t, h.dir.Update(plan))
	h.wantWords(plan.OpenItems(), "")
	h.wantWords(slices.Sorted(maps.Keys(plan.Volumes)), "data file-counter queue web-app-state")

	t.Log("Files that are written after the plan are noticed.")
	for _, file := range []string{"/site.conf", "/dump"} {
		must.NoError(t, plan.Recheck(t.Context()))
		h.run(`docker exec shop-web-1 sh -c "echo last >$1"`, file)
		if err := plan.Recheck(t.Context()); !errs.Is(err, errs.Conflict) {
			t.Errorf("a late write to %s gives %v", file, err)
		}
		plan = h.plan()
	}

	t.Log("The import has stopped the site, and the Compose files are in the volume of a manager.")
	var err error
	h.dir.Stopped, err = h.site.Running(t.Context())
	must.NoError(t, err)
	must.NoError(t, h.site.Stop(t.Context(), h.dir.Stopped))
	h.run(`rm "$1/compose.yaml"; mkdir managed; mv shop/compose.yaml managed
		docker create --name=manager --volume="$PWD/managed:$PWD/shop" busybox true`, h.dir.Path)
	h.dir.Choices.Add(oldhost.Choices{Take: []string{"files:web:/dump"}})
	plan = h.plan("moves service:web", "left service:examples")
	h.wantWords(plan.OpenItems(), "")
	h.wantOnly(plan.Volumes["file-site_conf"], "site.conf", "last")
	h.wantOnly(plan.Volumes["web-app-state"], "orders", "1")
	h.wantOnly(plan.Volumes["web-dump"], "dump", "last")
	h.run(`docker rm manager`)
	h.dir.Choices.ProjectDir = filepath.Join(h.home, "managed")
	h.plan("moves service:web")
}
