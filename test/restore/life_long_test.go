//go:build linux && faults

package restore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"waypoint/test/dockerd"
	"waypoint/test/must"
)

// composeShop is a format for the images of its two services.
const composeShop = `services:
  web:
    image: %s
    pull_policy: never
    entrypoint: [busybox, httpd, -f, -p, "80", -h, /uploads]
    ports: ["80:80"]
    volumes: ["uploads:/uploads"]
  db:
    image: %s
    pull_policy: never
    healthcheck: {test: [CMD, pg_isready], interval: 2s, start_period: 2m}
    volumes: ["rows:/var/lib/postgresql/data"]
volumes:
  uploads:
  rows:
`

// TestADeletedSiteComesBackInABrowser has a Compose file that only the cluster keeps, with a database as a service.
func TestADeletedSiteComesBackInABrowser(t *testing.T) {
	s := startMachine(t)
	s.setUpBucket(s.startStore())
	s.write("compose.yaml", fmt.Sprintf(composeShop, dockerd.Restic, dockerd.Patroni()))
	s.run("project", "apply", "shop", "-new", "-file=compose.yaml")
	must.NoError(t, os.Remove(filepath.Join(s.cluster.WorkDir, "compose.yaml")))
	s.run("up", "-remote", "-project=shop")
	s.run("database", "connect", "-project=shop", "--", "-c", "CREATE TABLE colors (id serial, color text)")
	s.run("backup", "now", "-project=shop")
	b := s.openBrowser()
	b.query("INSERT INTO colors (color) VALUES ('amber');", "INSERT 0 1")

	s.shell("echo unseen >/uploads/between") // No backup has this file.
	s.awaitJournal()
	s.shell("rm /uploads/between")
	s.awaitJournal()
	b.Open("/data/shop/volume/uploads")
	b.Press("Restore a deleted file")
	b.Fill("file", "between")
	b.Picture("life-find")
	b.Press("Continue")
	b.restore("life-file", "its last version comes back")

	b.Open("/p/shop")
	b.Picture("life-compose")
	b.Press("Settings")
	b.Press("Delete project")
	b.Shows("volumes: rows, uploads", "A last backup goes to the bucket first")
	b.Picture("life-last-backup")
	b.Fill("confirm", "shop")
	b.Press("Delete the project")
	b.Poll(`location.pathname === "/data/deleted" || document.querySelector(".failure") !== null`)
	b.Shows("With its project")
	b.Picture("life-deleted")
	b.Press("Restore shop")
	b.Picture("life-bring-back")
	b.Press("Restore")
	b.AwaitJob()
	if got := s.shell("cat /uploads/between") + " " + s.rows("db"); got != "unseen amber" {
		t.Errorf("the site has %q", got)
	}
	if file := s.output("project", "file", "shop"); !strings.Contains(file, "uploads:/uploads") {
		t.Errorf("the stored file is %q", file)
	}
	b.Open("/data/deleted")
	b.Shows("No deleted site has backups")
	s.run("up", "-remote", "-project=shop")
	b.query("SELECT color FROM colors;", " amber")
}

// query runs a statement in the console of the database "db", and waits for a text in the terminal.
func (b *browser) query(statement, want string) {
	b.t.Helper()
	const screen = `Array.from({ length: terminal.buffer.active.length }, (_, i) => terminal.buffer.active.getLine(i).translateToString()).join()`
	b.Open("/p/shop")
	b.Press("Console of db")
	b.Poll(`connection.socket.readyState === WebSocket.OPEN`)
	b.Click("Start")
	b.Poll(`/=[>#]/.test(` + screen + `)`)
	b.Do(chromedp.KeyEvent(statement + kb.Enter))
	b.Poll(fmt.Sprintf(`%s.includes(%q)`, screen, want))
	b.Picture("life-psql")
	b.Do(chromedp.KeyEvent(`\q` + kb.Enter))
	b.Poll(`document.body.innerText.includes("exited with code 0")`)
}
