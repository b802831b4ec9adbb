//go:build linux && faults

package restore

import (
	"fmt"
	"testing"
	"time"

	"waypoint/internal/wait"
	"waypoint/test/chromium"
	"waypoint/test/dockerd"
)

// TestLossesComeBackInABrowser loses an upload, a table and a good version. It brings each back in the web UI, and
// undoes that. The cluster gets its bucket after the first loss.
func TestLossesComeBackInABrowser(t *testing.T) {
	s := startMachine(t)
	s.write("waypoint.hcl", fmt.Sprintf(projectFile, dockerd.PostgresMajor(), ""))
	s.up("busybox", "old")
	s.createData()
	s.paint("amber")
	b := s.openBrowser()
	s.loseAnUpload(b)
	s.setUpBucket(s.startStore())
	s.loseATable(b)
	s.loseAVersion(b)
	b.Open("/p/shop")
	b.Picture("restore-project")
	b.Press("All backups")
	b.Shows("Released web v2", "in the bucket", "on the machines")
	b.Picture("restore-backups")
	b.Open("/jobs")
	b.Shows("Restore uploads:/colors/amber of shop", "Restore database db of shop", "Back up shop")
	b.Picture("restore-jobs")
}

// restore answers the question, which must have the texts, and waits for the result.
func (b *browser) restore(name string, texts ...string) {
	b.t.Helper()
	b.Shows(append(texts, "Restore it?")...)
	b.Picture(name + "-question")
	b.Press("Restore")
	b.AwaitJob()
	b.Picture(name + "-job")
}

// undo undoes the last restore from the project's page.
func (b *browser) undo(name string, texts ...string) {
	b.t.Helper()
	b.Open("/p/shop")
	b.Press("Undo")
	b.restore(name+"-undo", texts...)
}

func (s shop) loseAnUpload(b *browser) {
	b.Open("/p/shop")
	b.Press("Back up now")
	b.AwaitJob()
	s.shell("cd /uploads/colors; rm amber; echo later >later")
	wantFiles := func(want string) {
		s.Helper()
		if got := s.shell("echo $(cat /uploads/colors/*)"); got != want {
			s.Fatalf("the files have %q, want %q", got, want)
		}
	}
	b.Press("Open shop")
	b.Press("Requested backup")
	b.Picture("restore-backup")
	b.Press("Files of uploads")
	b.Press("colors/")
	b.Picture("restore-files")
	if got := b.Text(`fetch(document.querySelector("[aria-label='Download amber']").href).then(r => r.text())`); got != "amber\n" {
		s.Fatalf("the download has %q", got)
	}
	b.Open("/data/shop/volume/uploads/find?path=/colors")
	b.Fill("file", "/colors/never")
	b.Click("Continue")
	b.Poll(`document.body.innerText.includes("has no /colors/never")`)
	b.Open("/data/shop/volume/uploads/find?path=/colors")
	b.Picture("restore-deleted")
	b.Press("/colors/amber")
	b.restore("upload", "uploads:/colors/amber comes back", "on the machines")
	wantFiles("amber later")
	b.Press("Undo")
	b.restore("upload-undo", "those that the backup lacks are deleted")
	wantFiles("later")
	s.shell("cd /uploads/colors; rm later; echo amber >amber")
}

func (s shop) loseATable(b *browser) {
	s.run("backup", "now")
	s.paint("blue")
	at := time.Now().UTC().Truncate(time.Second).Add(time.Second)
	wait.For(s, patience, "the second to which the database returns has passed", func() bool { return time.Since(at) > time.Second })
	s.sql("db", "DROP TABLE colors")
	b.Open("/data/shop/database/db")
	b.Press("Restore to")
	b.Poll(fmt.Sprintf(`(document.getElementById("at").value = %q) !== ""`, at.Local().Format("2006-01-02T15:04:05")))
	b.Picture("restore-time")
	b.Press("Continue")
	b.restore("table", "Database db returns to "+at.Local().Format(time.DateTime))
	s.wantData("old", "amber", "blue")
	b.query("SELECT string_agg(color, '+' ORDER BY color) FROM colors;", "amber+blue")
	b.undo("table", "Database db returns to")
	if got := s.sql("db", "SELECT to_regclass('colors') IS NULL"); got != "t" {
		s.Fatal("the table is still there after the undo")
	}
	s.sql("db", "CREATE TABLE colors (id serial, color text); INSERT INTO colors (color) VALUES ('amber'), ('blue')")
}

func (s shop) loseAVersion(b *browser) {
	s.up("busybox", "new")
	s.paint("coral")
	b.Open("/projects/shop/backups")
	b.Press("Backup before the deployment of web/v2")
	b.Press("Restore the whole site")
	b.restore("site", "Workspace default of project shop returns to", "are dropped")
	s.wantData("old", "amber", "blue")
	b.undo("site", "Workspace default of project shop returns to")
	s.wantData("new", "amber", "blue", "coral")
}

type browser struct {
	*chromium.Browser
	t *testing.T
}

// openBrowser starts Chromium, and logs in.
func (s shop) openBrowser() *browser {
	b := chromium.Start(s.T, "https://"+s.cluster.Nodes[0].HTTP)
	b.Open("/")
	b.Fill("token", s.cluster.Token)
	b.Press("Log in")
	return &browser{b, s.T}
}
