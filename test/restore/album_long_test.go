//go:build linux && faults

package restore

import (
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/diskspace"
	"waypoint/test/dockerd"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/photos"
	"waypoint/test/s3"
)

// barsEnv makes TestCostOfSize the benchmark: it has the full sizes, and fails if a figure misses its bar.
const barsEnv = "WAYPOINT_TEST_BARS"

const albumProject = `project = "shop"
app "web" {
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
	a.write("waypoint.hcl", albumProject)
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

// restic runs plain restic with a repository of its own in the bucket, in a directory of the store that is no volume.
func (a album) restic(args ...string) {
	dockerd.Docker(a, append([]string{
		"run", "--rm", "--network=host", "--hostname=peer", "--volume=" + a.volumeDir + "/peer:/peer", "--workdir=/peer",
		"--volume=" + a.cluster.WorkDir + "/ca.pem:/ca.pem", "--env=RESTIC_PASSWORD=peer",
		"--env=AWS_ACCESS_KEY_ID=" + s3.AccessKeyID, "--env=AWS_SECRET_ACCESS_KEY=" + s3.SecretAccessKey,
		"--entrypoint=restic", string(dockerd.Restic),
		"--cacert=/ca.pem", "--cache-dir=/peer/cache", "--repo=s3:" + a.store.Endpoint + "/" + s3.Bucket + "/peer",
	}, args...)...)
}

func (a album) usedBytes() float64 {
	syscall.Sync()
	usage, err := diskspace.Measure(a.volumeDir)
	must.NoError(a, err)
	return float64(usage.Used)
}

// cost is what an operation has taken. The disk is what it has left in use.
type cost struct{ seconds, downloaded, disk float64 }

func (a album) costOf(operation func()) (c cost) {
	used, began := a.usedBytes(), time.Now()
	c.downloaded = float64(a.store.Measure("", operation).Downloaded)
	c.seconds = time.Since(began).Seconds()
	c.disk = a.usedBytes() - used
	return c
}

// compare logs the ratio of two figures.
func (a album) compare(what string, figure, other, bar float64) {
	a.Helper()
	a.Logf("ratio: %s: %.3f (%.1f to %.1f); the bar is %g", what, figure/other, figure, other, bar)
	if figure/other > bar && os.Getenv(barsEnv) != "" {
		a.Errorf("%s misses its bar", what)
	}
}

// undo damages a file without changing its size or its time, and restores a target to before that.
func (a album) undo(target ...string) cost {
	text := rand.Text()
	a.shell("echo " + text + " >/uploads/note")
	a.awaitJournal()
	at := a.now()
	a.shell("cd /uploads; touch -r note /tmp/time; echo " + rand.Text() + " >note; touch -r /tmp/time note")
	c := a.costOf(func() { a.restore(append([]string{at}, target...)...) })
	if got := a.shell("cat /uploads/note"); got != text {
		a.Fatalf("the note has %q, want %q", got, text)
	}
	return c
}

// backUpToBucketOnly makes a backup whose snapshot is no longer on the machine.
func (a album) backUpToBucketOnly() (id string) {
	id = a.backUp()
	a.awaitJournal()
	a.run("volume", "delete-snapshot", "-auto-approve", "uploads", id)
	return id
}

// TestCostOfSize is "make bench-size".
func TestCostOfSize(t *testing.T) {
	count := 10_000
	if os.Getenv(barsEnv) != "" {
		count = 100_000
	}
	size := float64(count * photos.Size)
	a := newAlbum(t)
	a.fill(a.live(), count/10)
	a.backUp()
	small := a.undo()

	a.fill(a.live(), count)
	peer := filepath.Join(a.volumeDir, "peer", "files")
	must.NoError(t, os.MkdirAll(peer, 0o755))
	a.fill(peer, count)
	a.restic("init")
	a.restic("backup", "files")
	a.backUp()
	a.compareBackups(peer)

	large := a.undo()
	a.compare("seconds of an undo, large to small", large.seconds, small.seconds, 1.5)
	a.compare("its download, to the volume", large.downloaded, size, 0.02)
	a.compare("its disk, to the volume", large.disk, size, 0.02)
	plain := a.costOf(func() { a.restic("restore", "latest", "--target=one", "--include=/files/"+photos.Path(0)) })
	a.compare("seconds for one file, to restic", a.undo("uploads:/note").seconds, plain.seconds, 2)
	a.backUpToBucketOnly()
	a.compare("the download without local snapshots, to the volume", a.undo().downloaded, size, 0.05)

	id := a.backUpToBucketOnly()
	a.shell("rm -r /uploads/*")
	full := a.costOf(func() { a.restore(id) })
	plain = a.costOf(func() { a.restic("restore", "latest", "--target=all") })
	a.compare("seconds of a full restore, to restic", full.seconds, plain.seconds, 1.5)
	a.compare("its disk, to that of restic", full.disk, plain.disk, 1.2)
	harness.Prints(t, exec.Command("diff", "-rq", peer+"/photos", a.live()+"/photos"), 0, "")
}

func (a album) compareBackups(peer string) {
	for _, dir := range []string{a.live(), peer} {
		must.NoError(a, os.WriteFile(filepath.Join(dir, photos.Path(0)), []byte("changed"), 0o644))
	}
	backUp := func() { a.run("backup", "now") }
	own, plain := a.store.Measure("/volumes/", backUp), a.store.Measure("/peer/", func() { a.restic("backup", "files") })
	a.compare("bytes uploaded for one changed file, to restic", float64(own.Uploaded), float64(plain.Uploaded), 2)
	a.compare("requests of an unchanged site", float64(a.store.Measure("", backUp).Requests), 1, 5)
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
