//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
)

const giteaCompose = `services:
  gitea:
    image: gitea/gitea:1.25
    restart: always
    ports: ["3000:3000", "2222:2222"]
    volumes: ["data:/data"]
volumes:
  data:
`

func TestGiteaTakesPushesBySSH(t *testing.T) {
	l := Start(t, Ready)
	// The test also shows that the machine service opens the port in a firewall that drops by default.
	b := l.Machine("b")
	b.Install("ufw")
	b.Run("ufw allow 22/tcp && ufw --force enable")
	l.Init()
	l.Waypoint("port", "open", "2222")
	repo := deployGitea(l, giteaCompose)
	servers := []string{"a", "b", "c"}
	writer := awaitVolumes(l, "gitea", isWhole).GetWriter()
	for _, name := range servers {
		l.Until(time.Minute, func() error { return repo.reach(name) })
		must.NoError(t, repo.push(name))
	}

	confirmed := repo.git("rev-parse", "HEAD")
	cut := time.Now()
	l.PowerOff(writer)
	for _, name := range servers {
		if name == writer {
			continue
		}
		l.Until(recovery, func() error { return repo.reach(name) })
		t.Logf("%s takes SSH %s after the power cut", name, time.Since(cut).Round(100*time.Millisecond))
		if got := repo.git("ls-remote", repo.url(name), "main"); !strings.HasPrefix(got, confirmed) {
			t.Fatalf("Gitea has %q, but has confirmed the push of %s", got, confirmed)
		}
		must.NoError(t, repo.push(name))
		confirmed = repo.git("rev-parse", "HEAD")
	}

	l.PowerOn(writer)
	l.Until(recovery, func() error { return repo.reach(writer) })
	must.NoError(t, repo.push(writer))
	wantAll(t, b.Run("ufw show added"), "2222/tcp")
	l.Waypoint("port", "close", approve, "2222")
	l.Until(time.Minute, func() error {
		if strings.Contains(b.Run("ufw show added"), "2222/tcp") {
			return errors.New("ufw still has the port")
		}
		return nil
	})
}

// deployGitea deploys Gitea with a user who has the laptop's key, and returns a clone of that user's empty repository.
func deployGitea(l *Lab, compose string) *giteaClone {
	importImage(l, "gitea.tar", "gitea/gitea:1.25", `["run-gitea", "web"]`)

	printed := upIn(l, "gitea", map[string]string{"compose.yaml": compose}, "-host=a")
	wantAll(l.t, printed, "gitea."+Domain+":2222")
	l.Waypoint("exec", "-project=gitea", "-app=gitea", "--", "run-gitea", "admin", "user", "create",
		"--username=ann", "--password=example-password", "--email=ann@example.com", "--must-change-password=false")
	key, err := os.ReadFile(filepath.Join(l.Home(), ".ssh", "id_ed25519.pub"))
	must.NoError(l.t, err)
	for path, body := range map[string]string{
		"keys":  fmt.Sprintf(`{"title": "laptop", "key": %q}`, strings.TrimSpace(string(key))),
		"repos": `{"name": "notes"}`,
	} {
		harness.Prints(l.t, l.Laptop("curl", "--silent", "--fail-with-body", "--user", "ann:example-password",
			"--json", body, urlOf("gitea")+"api/v1/user/"+path), 0, `"id"`)
	}
	clone := &giteaClone{lab: l, dir: filepath.Join(l.Home(), "notes")}
	must.NoError(l.t, os.Mkdir(clone.dir, 0o755))
	clone.git("init", "--initial-branch=main")
	return clone
}

// giteaClone is a Git repository on the laptop.
type giteaClone struct {
	lab *Lab
	dir string
}

func (c *giteaClone) url(server string) string {
	return "ssh://git@" + Addr(server) + ":2222/ann/notes.git"
}

// try runs Git. All servers must show the same host key, also after the takeover, because it is Gitea's.
func (c *giteaClone) try(args ...string) (string, error) {
	const ssh = "ssh -o HostKeyAlias=gitea -o StrictHostKeyChecking=accept-new -o BatchMode=yes " +
		"-o ConnectTimeout=40 -o ServerAliveInterval=10"
	git := []string{
		"git", "-C", c.dir, "-c", "core.sshCommand=" + ssh, "-c", "user.name=Ann", "-c", "user.email=ann@example.com",
	}
	return Output(c.lab.Laptop(append(git, args...)...))
}

func (c *giteaClone) git(args ...string) string {
	c.lab.t.Helper()
	out, err := c.try(args...)
	must.NoError(c.lab.t, err)
	return out
}

func (c *giteaClone) reach(server string) error {
	_, err := c.try("ls-remote", c.url(server))
	return err
}

// push makes a commit, and pushes it through a server.
func (c *giteaClone) push(server string) error {
	c.git("commit", "--allow-empty", "--message=through "+server)
	_, err := c.try("push", c.url(server), "main")
	return err
}
