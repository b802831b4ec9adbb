package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/previewpb"
	"waypoint/internal/wait"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const previewedProject = `project = "shop"
preview {
  from    = "default"
  prepare = ["sh", "-c", "test $STATE = mended && echo prepared $WAYPOINT_PREVIEW with $SEED"]
}
app %q {
  config { env = { STATE = workspace.preview ? %q : "none" } }
  build {
    use "noop" {}
  }
  deploy {
    use "local" { command = [%q, %q] }
  }
}
`

// getAt follows a link at a server's address, and returns an error unless that ends with status 200. The jar may be nil.
func getAt(ctx context.Context, server string, jar http.CookieJar, link string) error {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}
	client := &http.Client{Jar: jar, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, link, nil)
	if err != nil {
		return err
	}
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", answer.Status, body)
	}
	return err
}

func TestCIMakesAndRemovesAPreview(t *testing.T) {
	ctx := testContext(t)
	c := startCluster(t, 1)
	c.WorkDir = t.TempDir()
	startRunner(t, ctx, c)
	self, err := os.Executable()
	must.NoError(t, err)
	commit := func(app, state string) {
		text := fmt.Sprintf(previewedProject, app, state, self, appCommand)
		must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), []byte(text), 0o600))
	}
	commit("web", "broken")
	harness.Prints(t, c.Command(ctx, "project", "apply"), 0, "Previews are on")
	mustRun(t, c, ctx, "project", "allow", "runner-user")
	defer mustRun(t, c, ctx, "preview", "destroy", "-all", "-auto-approve") // In t.Cleanup, the runner would be gone.
	login := mustRun(t, c, ctx, "token", "create", "-subject=ci", "-project=shop", "-workspace=pr-*", "-format=env")
	ci := func(code int, text string, args ...string) string {
		t.Helper()
		cmd := c.Command(ctx, args...)
		cmd.Env = append(cmd.Env, strings.Fields(login)...)
		return harness.Prints(t, cmd, code, text)
	}

	ci(2, "not the number of a pull request", "preview", "up", "main")
	ci(1, "no workspace default to copy", "preview", "up", "42", "-remote", "-title=New \x1b[2Jcart")
	mustRun(t, c, ctx, "config", "set", "-workspace=default", "SEED=rows")
	commit("renamed", "mended")
	ci(1, `"prepare" runs in app web`, "preview", "up", "42", "-remote")
	commit("web", "broken")
	ci(1, "exited with code 1", "preview", "up", "42", "-remote")
	// The leader notes the failure some time after the job has ended.
	wait.For(t, time.Minute, "the failure", func() bool { return strings.Contains(ci(0, "", "preview", "list"), "failed") })
	if out := ci(0, "failed", "preview", "list"); strings.Contains(out, "http") || strings.Contains(out, "\x1b") {
		t.Errorf("the list has a URL or an escape code:\n%s", out)
	}
	own := strings.TrimSpace(mustRun(t, c, ctx, "exec", "-workspace=pr-42", "--", "printenv", "WAYPOINT_PREVIEW_URL"))
	address, err := url.Parse(own)
	must.NoError(t, err)
	jar, err := cookiejar.New(nil)
	must.NoError(t, err)
	get := func(jar http.CookieJar, link string) error { return getAt(ctx, c.Nodes[0].URL, jar, link) }
	visit := func() error { return get(jar, address.String()) }
	logIn := func() error { return get(jar, strings.Fields(ci(0, "ticket", "open", "-workspace=pr-42"))[0]) }
	if logIn() == nil {
		t.Error("the preview is served before it is prepared")
	}

	commit("web", "mended")
	if out := ci(0, "prepared 42 with rows", "preview", "up", "42", "-remote"); !strings.Contains(out, own) {
		t.Errorf("the output lacks %s", own)
	}
	must.NoError(t, harness.Until(ctx, time.Minute, logIn))
	must.NoError(t, harness.Until(ctx, time.Minute, visit))

	t.Log("only the block that counts makes the preview public")
	file := filepath.Join(c.WorkDir, "waypoint.hcl")
	text, err := os.ReadFile(file)
	must.NoError(t, err)
	must.NoError(t, os.WriteFile(file, []byte(strings.Replace(string(text), "preview {", "preview {\npublic = true", 1)), 0o600))
	ci(0, "visitors must log in", "preview", "up", "42", "-remote")
	if err := get(nil, own); err == nil || !strings.Contains(err.Error(), "needs a login") {
		t.Errorf("a stranger gets %v", err)
	}
	harness.Prints(t, c.Command(ctx, "project", "apply"), 0, "without a login")
	must.NoError(t, harness.Until(ctx, time.Minute, func() error { return get(nil, own) }))

	commit("web", "broken") // The command would fail if it ran again.
	lines := strings.Split(strings.TrimSpace(ci(0, "STATE_READY", "preview", "up", "42", "-json")), "\n")
	var preview previewpb.Preview
	must.NoError(t, protojson.Unmarshal([]byte(lines[len(lines)-1]), &preview))
	if got := strings.Join(preview.GetUrls(), " "); got != own+"/" {
		t.Errorf("the URLs are %q, want %s/", got, own)
	}

	ci(0, "Destroyed preview pr-42.", "preview", "destroy", "42", "-auto-approve")
	ci(0, "has no preview pr-42", "preview", "destroy", "42", "-auto-approve")
	if out := mustRun(t, c, ctx, "workspace", "list"); strings.Contains(out, "pr-42") || visit() == nil {
		t.Errorf("something is left:\n%s", out)
	}
	ci(0, "no previews", "preview", "destroy", "-all")
	commit("web", "mended")
	ci(0, "prepared 42 with rows", "preview", "up", "42", "-remote")
}
