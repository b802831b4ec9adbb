//go:build linux && faults

package restore

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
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

// This file is "make bench-size".

const (
	// barsEnv makes a figure that misses its bar fail the test.
	barsEnv = "WAYPOINT_TEST_BARS"

	largeCount = 100_000
	largeSize  = largeCount * photos.Size
)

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

// cost is what an operation has taken. The disk is the most that it has used at any time.
type cost struct{ seconds, pause, downloaded, disk float64 }

func (a album) costOf(operation func()) cost {
	before, peak := a.usedBytes(), 0.0
	meter := harness.StartWriter(a.Context(), func(ctx context.Context, _ int) error {
		usage, err := diskspace.Measure(a.volumeDir)
		peak = max(peak, float64(usage.Used))
		_ = harness.Pause(ctx, 200*time.Millisecond) // It ends early when the meter stops.
		return err
	})
	seconds := 0.0
	traffic := a.store.Measure("", func() { seconds = secondsOf(operation) })
	meter.Stop()
	return cost{seconds: seconds, downloaded: float64(traffic.Downloaded), disk: max(peak, a.usedBytes()) - before}
}

func secondsOf(operation func()) float64 {
	began := time.Now()
	operation()
	return time.Since(began).Seconds()
}

// compare logs the ratio of two figures.
func (a album) compare(what string, figure, other, bar float64) {
	a.Helper()
	a.Logf("ratio: %s: %.4f (%.1f to %.1f); the bar is %g", what, figure/other, figure, other, bar)
	if figure/other > bar && os.Getenv(barsEnv) != "" {
		a.Errorf("%s misses its bar", what)
	}
}

// undo damages a file without changing its size or its time, and restores a target to before that, under a visitor.
func (a album) undo(target ...string) cost {
	text := rand.Text()
	a.shell("echo " + text + " >/uploads/note")
	a.awaitJournal()
	at := a.now()
	a.shell("cd /uploads; touch -r note /tmp/time; echo " + rand.Text() + " >note; touch -r /tmp/time note")
	var pause time.Duration
	visitor := harness.StartWriter(a.Context(), func(ctx context.Context, _ int) error {
		_ = harness.Pause(ctx, 50*time.Millisecond) // It ends early when the visitor stops.
		began := time.Now()
		_, err := a.cluster.Nodes[0].Get(ctx, "web.localhost")
		pause = max(pause, time.Since(began))
		return err
	})
	c := a.costOf(func() { a.restore(append([]string{at}, target...)...) })
	visitor.Stop()
	c.pause = pause.Seconds()
	if _, failed, last := visitor.Result(); failed > 0 {
		a.Errorf("%d requests have failed, the last one with: %v", failed, last)
	}
	if got := a.shell("cat /uploads/note"); got != text {
		a.Fatalf("the note has %q, want %q", got, text)
	}
	return c
}

func TestCostOfSize(t *testing.T) {
	a := newAlbum(t)
	a.shell("echo album >/uploads/index.html")
	a.fill(a.live(), largeCount/10)
	a.backUp()
	small := a.undo()

	a.fill(a.live(), largeCount)
	peer := filepath.Join(a.volumeDir, "peer", "files")
	must.NoError(t, os.MkdirAll(peer, 0o755))
	a.fill(peer, largeCount)
	a.restic("init")
	a.restic("backup", "files")
	a.backUp()
	a.compareBackups(peer)

	large := a.undo()
	a.compare("seconds of an undo, large to small", large.seconds, small.seconds, 1.5)
	a.compare("its pause, large to small", large.pause, small.pause, 1.5)
	a.compare("its download, to the volume", large.downloaded, largeSize, 0.02)
	a.compare("its disk, to the volume", large.disk, largeSize, 0.02)
	plain := a.costOf(func() { a.restic("restore", "latest", "--target=one", "--include=/files/"+photos.Path(0)) })
	a.compare("seconds for one file, to restic", a.undo("uploads:/note").seconds, plain.seconds, 2)
	id := a.backUpToBucketOnly()
	a.compare("the download without local snapshots, to the volume", a.undo().downloaded, largeSize, 0.05)

	plain = a.costOf(func() {
		a.restic("restore", "latest", "--target=all")
		syscall.Sync()
	})
	a.run("workspace", "destroy", "-confirm=default", "default")
	a.awaitCleaner()
	full := a.costOf(func() { a.run("restore", "-auto-approve", id) })
	a.compare("seconds of a full restore, to restic", full.seconds, plain.seconds, 1.5)
	a.compare("its disk, to that of restic", full.disk, plain.disk, 1.2)
	harness.Prints(t, exec.Command("diff", "-rq", peer+"/photos", a.live()+"/photos"), 0, "")
}

// awaitCleaner waits until the store has no volume any more, and has freed their room.
func (a album) awaitCleaner() {
	must.NoError(a, harness.Until(a.Context(), patience, func() error {
		left, err := exec.Command("btrfs", "subvolume", "list", a.volumeDir).Output()
		if err == nil && strings.Contains(string(left), "volumes/") {
			return fmt.Errorf("the store still has\n%s", left)
		}
		return err
	}))
	harness.Prints(a, exec.Command("btrfs", "subvolume", "sync", a.volumeDir), 0, "")
}

func (a album) compareBackups(peer string) {
	for _, dir := range []string{a.live(), peer} {
		must.NoError(a, os.WriteFile(filepath.Join(dir, photos.Path(0)), []byte("changed"), 0o644))
	}
	backUp := func() { a.run("backup", "now") }
	own, plain := a.store.Measure("/volumes/", backUp), a.store.Measure("/peer/", func() { a.restic("backup", "files") })
	a.compare("bytes uploaded for one changed file, to restic", float64(own.Uploaded), float64(plain.Uploaded), 2)

	// "backup now" also saves the cluster's state at once. The scheduled backups of all sites share one such upload.
	ofState := regexp.MustCompile(`(/|%2F)(state|manifests)\b`)
	a.awaitJournal()
	requests := 0.0
	for url, traffic := range a.store.MeasureEach(backUp) {
		a.Logf("%d times %s", traffic.Requests, url)
		if !ofState.MatchString(url) {
			requests += float64(traffic.Requests)
		}
	}
	a.compare("requests of an unchanged site", requests, 1, 5)
}

// slowLine lets each pack of the large sites take some seconds, as on a line of about 80 Mbit/s for each.
type slowLine struct {
	open    context.Context // ends when the line becomes fast
	speedUp func()
	users   sync.Map // has the projects that have waited
}

func (a album) slowDown(large []string) *slowLine {
	line := &slowLine{}
	line.open, line.speedUp = context.WithCancel(a.Context())
	a.store.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
		for _, project := range large {
			if strings.Contains(r.URL.Path, "/volumes/"+project+"/") && (r.ContentLength >= 1<<20 || isLargeDownload(r)) {
				line.users.Store(project, true)
				_ = harness.Pause(line.open, 8*time.Second) // It ends early when the line becomes fast.
			}
		}
		return false
	})
	return line
}

// work is the seconds of a small site's backup and deployment.
type work struct{ backup, deployment float64 }

func (a album) measureWork() (w work) {
	a.backUp() // The cluster's own backup after a release is now out of the way.
	a.shell("echo " + rand.Text() + " >/uploads/note")
	w.backup = secondsOf(func() { a.run("backup", "now") })
	w.deployment = secondsOf(func() { a.up("busybox", rand.Text()) })
	return w
}

// measureBeside runs a command for each large site, and measures the small site while both transfer their files.
func (a album) measureBeside(large []string, command func(project string) []string) work {
	line := a.slowDown(large)
	ended := make(chan error, len(large))
	for _, project := range large {
		cmd := a.command(command(project)...)
		must.NoError(a, cmd.Start())
		go func() { ended <- cmd.Wait() }()
		must.NoError(a, harness.Until(a.Context(), patience, func() error {
			if _, hasWaited := line.users.Load(project); !hasWaited {
				return fmt.Errorf("%s transfers nothing yet", project)
			}
			return nil
		}))
	}
	w := a.measureWork()
	if len(ended) > 0 {
		a.Errorf("a large job has ended too early")
	}
	line.speedUp()
	for range large {
		must.NoError(a, <-ended)
	}
	return w
}

func TestCostOfSizeForNeighbors(t *testing.T) {
	a := newAlbum(t)
	a.run("backup", "setup", "-journal-every=off") // It would upload the large files a second time.
	large := []string{"photos", "films"}
	inLarge := func(project string, script string) {
		a.run("exec", "-project="+project, "-app="+project, "--", "sh", "-ec", script)
	}
	for _, project := range large {
		a.write("waypoint.hcl", fmt.Sprintf(albumProject, project, project))
		a.up("busybox", "old")
		a.run("backup", "now")
	}
	a.write("waypoint.hcl", fmt.Sprintf(albumProject, "shop", "web"))
	alone := a.measureWork()

	for _, project := range large {
		inLarge(project, "head -c 500000000 /dev/urandom >/uploads/film")
	}
	beside := a.measureBeside(large, func(project string) []string { return []string{"backup", "now", "-project=" + project} })
	a.compare("seconds of a small backup beside two large ones, to alone", beside.backup, alone.backup, 3)
	a.compare("seconds of a deployment beside them, to alone", beside.deployment, alone.deployment, 3)

	ids := map[string]string{}
	for _, project := range large {
		ids[project] = a.find(savedID, a.run("backup", "now", "-project="+project))
		a.run("workspace", "destroy", "-project="+project, "-confirm=default", "default")
	}
	beside = a.measureBeside(large, func(project string) []string {
		return []string{"restore", "-project=" + project, "-auto-approve", ids[project]}
	})
	a.compare("seconds of a small backup beside two large restores, to alone", beside.backup, alone.backup, 3)
	a.compare("seconds of a deployment beside them, to alone", beside.deployment, alone.deployment, 3)
}
