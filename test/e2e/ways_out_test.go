package e2e

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
)

const outsideSecret = "live-secret"

// outside is what a runner's machine has besides a job's own files.
type outside struct {
	words *strings.Replacer
	mark  string // the path of OUT/mark
}

// newOutside makes the directory OUT, the volume "orders", a container with the address NEIGHBOR on the network
// "private", and a SERVER for which the runner has a login and a kubeconfig. BOX is an image with a shell.
func newOutside(t *testing.T, c *harness.Cluster) *outside {
	dir := t.TempDir()
	o := &outside{mark: filepath.Join(dir, "mark")}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "pass" && !strings.HasPrefix(r.URL.Path, "/api") {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		if err := os.WriteFile(o.mark, nil, 0o600); err != nil {
			t.Error(err)
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(server.Close)

	dockerd.Docker(t, "network", "create", "private")
	dockerd.Docker(t, "run", "--detach", "--name=neighbor", "--network=private", "--volume=orders:/m", "busybox",
		"httpd", "-f", "-h", "/m")
	t.Cleanup(func() {
		dockerd.Docker(t, "rm", "--force", "neighbor")
		dockerd.Docker(t, "volume", "rm", "orders")
		dockerd.Docker(t, "network", "rm", "private")
	})
	dockerd.Docker(t, "exec", "neighbor", "sh", "-c", "echo "+outsideSecret+" >/m/secret")
	neighbor := dockerd.Docker(t, "inspect", "--format={{.NetworkSettings.Networks.private.IPAddress}}", "neighbor")

	o.words = strings.NewReplacer("OUT", dir, "SERVER", server.Listener.Addr().String(),
		"NEIGHBOR", strings.TrimSpace(neighbor), "BOX", dockerd.Unpublished(t, "busybox"))
	o.write(t, c.Dir, map[string]string{".docker/config.json": `{"auths": {"SERVER": {"auth": "dXNlcjpwYXNz"}}}`}) // user:pass
	o.write(t, dir, wayOutFiles("", stageUsing("build", "docker", "")+deploysLook(""),
		"secret", outsideSecret,
		"Dockerfile", "FROM busybox\nCOPY secret /m/secret",
		"gitconfig", "[remote \"origin\"]\nurl = "+outsideSecret,
		"kubeconfig", "---\n{current-context: c, contexts: [{name: c, context: {cluster: c}}], "+
			"clusters: [{name: c, cluster: {server: 'http://SERVER'}}]}\n"))
	return o
}

func (o *outside) write(t *testing.T, dir string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		text = o.words.Replace(text)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
}

// try runs a command on the cluster's runner, and reports whether its files have got out.
func (o *outside) try(ctx context.Context, c *harness.Cluster, way wayOut, args ...string) (output string, gotOut bool) {
	for _, flag := range way.flags {
		args = append(args, o.words.Replace(flag))
	}
	printed, _ := c.Command(ctx, append(args, "-remote")...).CombinedOutput() // Most jobs fail either way: see look.
	isMarked := os.Remove(o.mark) == nil
	return string(printed), isMarked || strings.Contains(strings.ToLower(string(printed)), outsideSecret)
}

func TestNoProjectFileLeadsOutOfAConfinedJob(t *testing.T) {
	dockerd.Need(t)
	ctx := t.Context() // Each way has its own time limit.
	c := startForContainers(t)
	o := newOutside(t, c)
	startRunner(t, ctx, c, "CLOUD_KEY="+outsideSecret)
	c.WorkDir = t.TempDir()
	o.write(t, c.WorkDir, wayOutFiles("", ""))
	mustRun(t, c, ctx, "project", "apply")
	token := "-token=" + strings.TrimSpace(mustRun(t, c, ctx,
		"token", "create", "-subject=ci", "-project=shop", "-workspace=staging", "-workspace=pr-*"))
	inStaging := []string{"up", "-workspace=staging", token}
	use := func(files map[string]string) {
		c.WorkDir = t.TempDir()
		o.write(t, c.WorkDir, files)
	}
	// In t.Cleanup, the runner would be gone.
	defer mustRun(t, c, ctx, "preview", "destroy", "-all", "-auto-approve")
	defer mustRun(t, c, ctx, "workspace", "destroy", "staging", "-confirm=staging")

	for _, way := range waysOut() {
		use(way.files)
		t.Run(way.name, func(t *testing.T) {
			ctx := testContext(t)
			staysIn := func(want string, args ...string) {
				want = cmp.Or(want, `"waypoint project allow -project=shop `+way.needs+`"`)
				if output, gotOut := o.try(ctx, c, way, args...); gotOut || !strings.Contains(output, want) {
					t.Errorf("%s gets out (%t), or does not print %s:\n%s", args[0], gotOut, want, output)
				}
			}
			staysIn(way.preview, "preview", "up", "1", token)
			staysIn(way.limited, inStaging...)

			if way.needs == "" {
				if output, gotOut := o.try(ctx, c, way, "up", "-workspace=staging"); !gotOut {
					t.Errorf("the files do not get out of a job that is not confined either:\n%s", output)
				}
				return
			}
			mustRun(t, c, ctx, "project", "allow", way.needs)
			defer mustRun(t, c, ctx, "project", "deny", way.needs)
			if output, gotOut := o.try(ctx, c, way, inStaging...); !gotOut {
				t.Errorf("the files do not get out with %s either:\n%s", way.needs, output)
			}
		})
	}

	use(wayOutFiles("", stageUsing("build", "docker-ref", `image = "BOX"`)+deploysLook(`external_volumes = ["waypoint-servers:/m"]`)))
	harness.Prints(t, c.Command(ctx, "up", "-remote"), 1, "belongs to Waypoint itself")
}
