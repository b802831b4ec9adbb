package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/api/portpb"
	"waypoint/test/harness"
	"waypoint/test/must"
)

// writePortProject writes a project with one app, which publishes its web server as TCP port 2222.
func writePortProject(t *testing.T, c *harness.Cluster, app string, target int) {
	self, err := os.Executable()
	must.NoError(t, err)
	text := fmt.Sprintf(`project = "shop"
		app %q {
			url { port = %d }
			port "raw" {
				target    = %[2]d
				published = 2222
			}
			build {
				use "noop" {}
			}
			deploy {
				use "local" { command = [%q, %q] }
			}
		}`, app, target, self, appCommand)
	must.NoError(t, os.WriteFile(filepath.Join(c.WorkDir, "waypoint.hcl"), []byte(text), 0o600))
}

// sourceAtApp returns the IP address that the app sees of a client of a published port.
func sourceAtApp(addr string) (string, error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	answer, err := client.Get("http://" + addr + "/client")
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	host, _, _ := net.SplitHostPort(string(body))
	return host, err
}

func TestEveryServerTakesAPort(t *testing.T) {
	c := startCluster(t, 2, func(c *harness.Cluster) { c.AnyPort = true })
	c.WorkDir = filepath.Join(c.Dir, "shop")
	must.NoError(t, os.Mkdir(c.WorkDir, 0o700))
	free, err := net.Listen("tcp", "127.0.0.1:0")
	must.NoError(t, err)
	target := free.Addr().(*net.TCPAddr).Port
	free.Close()
	writePortProject(t, c, "web", target)
	destroyLater(t, c)
	prints := func(code int, want string, args ...string) {
		t.Helper()
		harness.Prints(t, c.Command(testContext(t), args...), code, want)
	}

	prints(0, `an admin runs "waypoint port open 2222/tcp"`, "up")
	prints(2, "Publish these ports of running apps?", "port", "open", "2000-2999")
	prints(0, "Open for apps: 2222/tcp", "port", "open", "2222")
	var addrs []string
	for _, node := range c.Nodes {
		host, _, _ := net.SplitHostPort(node.URL)
		addr := net.JoinHostPort(host, "2222")
		addrs = append(addrs, addr)
		var source string
		must.NoError(t, harness.Until(t.Context(), time.Minute, func() (err error) {
			if out, _ := c.Run(t.Context(), "status"); !strings.Contains(out, addr) {
				return fmt.Errorf("the status lacks %s:\n%s", addr, out)
			}
			source, err = sourceAtApp(addr)
			return err
		}))
		if source == "" || source == "127.0.0.1" {
			t.Errorf("the app takes a stranger for the local client %q", source)
		}
	}

	t.Log("conflicts are refused before anything is built")
	out, err := c.Run(testContext(t), "up", "-workspace=staging")
	if err == nil || !strings.Contains(out+err.Error(), "belongs to app web in workspace default") || strings.Contains(out, "build web") {
		t.Errorf("a second workspace: %v\n%s", err, out)
	}
	writePortProject(t, c, "renamed", target)
	prints(1, "-remove-orphans", "up")
	prints(0, addrs[0], "up", "-remove-orphans")
	_, err = sourceAtApp(addrs[1])
	must.NoError(t, err)

	mustRun(t, c, testContext(t), "destroy", "-auto-approve")
	var list portpb.ListResponse
	must.NoError(t, c.Query(testContext(t), &list, "port", "list"))
	if len(list.GetPorts()) > 0 || len(list.GetRanges()) != 1 {
		t.Errorf("after the end of the app there is %v", &list)
	}
}
