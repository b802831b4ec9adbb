//go:build linux && faults

package restore

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/photos"
	"waypoint/test/s3"
)

// albumProject takes the names of the project and of its app.
const albumProject = `project = %q
app %q {
  build {
    use "docker" {}
  }
  deploy {
    use "docker" {
      command = ["sh", "-c", "exec httpd -f -p $PORT -h /uploads"]
      volumes = ["uploads:/uploads"]
    }
  }
}
`

// album is a shop with a bucket and without a database.
type album struct {
	shop
	store *s3.Store
}

func newAlbum(t *testing.T) album {
	a := album{shop: startMachine(t)}
	a.store = a.startStore()
	a.setUpBucket(a.store)
	a.write("waypoint.hcl", fmt.Sprintf(albumProject, "shop", "web"))
	a.write("ca.pem", a.store.CA)
	a.up("busybox", "old")
	return a
}

// live returns the directory of the machine that the app has at /uploads.
func (a album) live() string {
	container := dockerd.Docker(a, "ps", "--quiet", "--filter=label=waypoint.app=web")
	return "/proc/" + strings.TrimSpace(dockerd.Docker(a, "inspect", "--format={{.State.Pid}}", strings.TrimSpace(container))) + "/root/uploads"
}

func (a album) fill(dir string, count int) {
	archive := photos.Archive(count)
	defer archive.Close()
	unpack := exec.Command("tar", "-xC", dir)
	unpack.Stdin = archive
	harness.Prints(a, unpack, 0, "")
}

// backUpToBucketOnly makes a backup whose snapshot is no longer on the machine.
func (a album) backUpToBucketOnly() (id string) {
	id = a.backUp()
	a.awaitJournal()
	a.run("volume", "delete-snapshot", "-auto-approve", "uploads", id)
	return id
}

func TestABackupOverwritesAnyKindOfDamage(t *testing.T) {
	const describe = `cd /uploads; find . -mindepth 1 | sort | xargs stat -c '%N %F %h %a %u'; cat one two same equal hidden`
	a := newAlbum(t)
	a.shell("cd /uploads; echo 1 >one; ln one two; echo 2 | tee same equal hidden file; mkdir dir; ln -s one link")
	want := a.shell(describe)
	id := a.backUpToBucketOnly()
	a.shell(`cd /uploads; rm -r two equal file dir link; cp one two; ln same equal; mkdir file; touch dir file/x new
		ln -s two link; chown 7 one; touch -r hidden new; echo 3 >hidden; touch -r new hidden`)
	a.restore(id)
	if got := a.shell(describe); got != want {
		t.Errorf("the volume has\n%s\nwant\n%s", got, want)
	}
}

func TestTheJournalShowsWhenFilesWereDeleted(t *testing.T) {
	a := newAlbum(t)
	a.backUp()
	a.fill(a.live(), 500)
	want := a.shell("sha256sum /uploads/" + photos.Path(499))
	a.awaitJournal()
	must.NoError(t, os.RemoveAll(a.live()+"/photos"))
	a.awaitJournal()
	a.find(`(files deleted)`, a.run("backup", "list"))
	a.find(`(?s)(deleted.*created)`, a.run("backup", "list", "uploads:/"+photos.Path(499)))
	a.restore("uploads:/" + photos.Path(499))
	a.find("("+want+")", a.shell("sha256sum /uploads/"+photos.Path(499)))

	b := a.openBrowser()
	b.Open("/projects/shop/journal")
	b.Shows("files deleted", "no gaps")
	b.Press("Restore to before that")
	b.restore("mark", "uploads")
	a.find(`^(500)$`, a.shell("find /uploads/photos -type f | wc -l"))
}

func TestARepeatedRestoreKeepsWhatItHasDownloaded(t *testing.T) {
	const count, packsBeforeBreak = 8_000, 7 // The files fill 11 of restic's packs.
	a := newAlbum(t)
	a.fill(a.live(), count)
	const describe = "find /uploads -type f | sort | xargs cat | sha256sum"
	want := a.shell(describe)
	id := a.backUp()
	a.run("workspace", "destroy", "-confirm=default", "default")

	var packs atomic.Int32
	broken, mend := context.WithCancel(t.Context())
	a.store.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if isLargeDownload(r) && packs.Add(1) > packsBeforeBreak {
			<-broken.Done()
		}
		return false
	})
	job := a.find(`(\w{26})`, a.output("restore", "-auto-approve", "-detach", id))
	must.NoError(t, harness.Until(t.Context(), patience, func() error {
		if used := a.usedBytes(); packs.Load() <= packsBeforeBreak || used < count*photos.Size/2 {
			return fmt.Errorf("%d packs were requested, and the store has %.0f bytes", packs.Load(), used)
		}
		return nil
	}))
	a.run("job", "cancel", job)
	_ = a.command("job", "watch", job).Run() // It reports the cancellation.
	mend()

	again := a.store.Measure("/volumes/", func() { a.run("restore", "-auto-approve", id) })
	t.Logf("the second restore has downloaded %d of %d bytes", again.Downloaded, count*photos.Size)
	if again.Downloaded > count*photos.Size*3/4 {
		t.Error("that is nearly everything")
	}
	a.find("("+want+")", a.shell(describe))
}

// isLargeDownload reports whether restic reads a MiB or more of a pack.
func isLargeDownload(r *http.Request) bool {
	var first, last int
	_, _ = fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-%d", &first, &last) // Without a range, both stay 0.
	return r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/data/") && last-first >= 1<<20
}
