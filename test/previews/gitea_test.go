//go:build previews

package previews

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// Each test has a network namespace of its own, so the port is free.
const (
	giteaAddr = "127.0.0.1:3300"
	repoURL   = "http://" + giteaAddr + "/acme/guestbook.git"
	repoPath  = "/repos/acme/guestbook"
)

const giteaConfig = `RUN_USER = root
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = 3300
ROOT_URL = http://` + giteaAddr + `/
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[webhook]
ALLOWED_HOST_LIST = loopback
[cron]
ENABLED = false
[cron.update_checker]
ENABLED = false
`

// gitea is a Git host with one private repository, and a working tree of that repository.
type gitea struct {
	*testing.T
	dir, tree string
	token     string
	server    *exec.Cmd
}

func startGitea(t *testing.T) *gitea {
	g := &gitea{T: t, dir: t.TempDir(), tree: t.TempDir()}
	must.NoError(t, os.MkdirAll(filepath.Join(g.dir, "custom/conf"), 0o700))
	must.NoError(t, os.WriteFile(filepath.Join(g.dir, "custom/conf/app.ini"), []byte(giteaConfig), 0o600))
	g.start()
	t.Cleanup(g.stop)
	output(t, g.command("admin", "user", "create", "--username=acme", "--email=acme@example.com", "--random-password",
		"--admin", "--must-change-password=false"))
	g.token = g.newToken("test", "all")
	must.NoError(t, g.call("POST", "/user/repos", object{"name": "guestbook", "private": true}, nil))
	g.git("init", "--initial-branch=main")
	g.git("remote", "add", "origin", strings.Replace(repoURL, "//", "//acme:"+g.token+"@", 1))
	return g
}

func (g *gitea) command(args ...string) *exec.Cmd {
	cache := cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test")
	cmd := exec.Command(filepath.Join(cache, "gitea/bin/gitea"), args...)
	cmd.Dir = g.dir
	cmd.Env = append(os.Environ(), "GITEA_WORK_DIR="+g.dir, "HOME="+g.dir, "USER=root",
		"GITEA_I_AM_BEING_UNSAFE_RUNNING_AS_ROOT=true")
	return cmd
}

func (g *gitea) newToken(name, scopes string) string {
	words := strings.Fields(output(g.T, g.command("admin", "user", "generate-access-token", "--username=acme", "--raw",
		"--token-name="+name, "--scopes="+scopes)))
	return words[len(words)-1]
}

func (g *gitea) start() {
	g.server = g.command("web")
	must.NoError(g, g.server.Start())
	eventually(g.T, func() error { return g.call("GET", "/version", nil, nil) })
}

func (g *gitea) stop() {
	_ = g.server.Process.Kill() // It fails if the server is stopped already.
	_ = g.server.Wait()
}

// object is the body of a request.
type object map[string]any

// call sends a request to the API, and decodes the answer into reply unless that is nil.
func (g *gitea) call(method, path string, body object, reply any) error {
	text, err := json.Marshal(body)
	must.NoError(g, err)
	request, err := http.NewRequestWithContext(g.Context(), method, "http://"+giteaAddr+"/api/v1"+path, bytes.NewReader(text))
	must.NoError(g, err)
	request.Header.Set("Content-Type", "application/json")
	if g.token != "" {
		request.Header.Set("Authorization", "token "+g.token)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		answer, _ := io.ReadAll(response.Body)
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, answer)
	}
	if reply == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(reply)
}

func (g *gitea) git(args ...string) string {
	g.Helper()
	common := []string{"-C", g.tree, "-c", "user.name=Acme", "-c", "user.email=acme@example.com"}
	return output(g.T, exec.Command("git", append(common, args...)...))
}

func (g *gitea) write(name, text string) {
	must.NoError(g, os.WriteFile(filepath.Join(g.tree, name), []byte(text), 0o644))
}

// push commits the working tree as a version of the app, and pushes it to a branch. It returns the commit.
func (g *gitea) push(branch, version string) string {
	g.write("version", version)
	g.git("add", "--all")
	g.git("commit", "--message="+version)
	g.git("push", "origin", "HEAD:refs/heads/"+branch)
	return g.git("rev-parse", "HEAD")
}

// open opens a pull request for main, and returns its number.
func (g *gitea) open(head, title string) int {
	var reply struct{ Number int }
	eventually(g.T, func() error {
		return g.call("POST", repoPath+"/pulls", object{"head": head, "base": "main", "title": title}, &reply)
	})
	return reply.Number
}

func (g *gitea) edit(number int, changes object) {
	must.NoError(g, g.call("PATCH", fmt.Sprintf("%s/pulls/%d", repoPath, number), changes, nil))
}

// merge merges a pull request as soon as Gitea has checked it for conflicts.
func (g *gitea) merge(number int) {
	eventually(g.T, func() error {
		body := object{"Do": "merge", "delete_branch_after_merge": true}
		return g.call("POST", fmt.Sprintf("%s/pulls/%d/merge", repoPath, number), body, nil)
	})
}

// awaitStatus waits until the only status of a commit has that state and a link to a job.
func (g *gitea) awaitStatus(commit, state string) {
	g.Helper()
	eventually(g.T, func() error {
		var reply struct {
			Statuses []struct {
				Status, Context, Description string
				Link                         string `json:"target_url"`
			}
		}
		if err := g.call("GET", repoPath+"/commits/"+commit+"/status", nil, &reply); err != nil {
			return err
		}
		got := reply.Statuses
		if len(got) != 1 || got[0].Status != state || !strings.Contains(got[0].Link, "/job") {
			return fmt.Errorf("the statuses are %+v, want one with %s and a link", got, state)
		}
		g.Logf("status: %+v", got[0])
		return nil
	})
}

// awaitComment waits until the only comment of a pull request has a text, and returns the comment.
func (g *gitea) awaitComment(number int, text string) string {
	g.Helper()
	var comments []struct{ Body string }
	eventually(g.T, func() error {
		if err := g.call("GET", fmt.Sprintf("%s/issues/%d/comments", repoPath, number), nil, &comments); err != nil {
			return err
		}
		if len(comments) != 1 || !strings.Contains(comments[0].Body, text) {
			return fmt.Errorf("the comments are %q, want one with %q", comments, text)
		}
		return nil
	})
	g.Logf("comment: %s", comments[0].Body)
	return comments[0].Body
}
