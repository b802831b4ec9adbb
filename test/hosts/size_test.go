//go:build hosts

package hosts

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/photos"
)

var photoCount = flag.Int("photos", 100_000, "how many files the large site has")

// largeSite is WordPress with MariaDB and many photos.
type largeSite struct{ *site }

// TestALargeSiteGoesBackAndForth has disks on which the site does not fit twice.
func TestALargeSiteGoesBackAndForth(t *testing.T) {
	l := StartCapped(t, Ready, Caps{Memory: "5G", Tasks: 8000, Disk: "10G"})
	initJournaled(l, "a", "b", "c")
	s := largeSite{deployWordPress(l)}
	s.app = restoredWordPress{s.app.(*wordpress)}
	archive := photos.Archive(*photoCount)
	defer archive.Close()
	upload := l.Laptop("waypoint", "exec", "-i", "-project=wordpress", "-app=wordpress", "--", "tar", "-xC", "/var/www/html")
	upload.Stdin = archive
	l.show(upload)
	s.backUp(l)
	for _, m := range l.Machines {
		m.Run(`set -- $(df --output=size,used --block-size=1M / | tail -n 1)
			lacking=$(($1 * 7 / 10 - $2))
			[ $lacking -le 0 ] || fallocate --length=${lacking}M /ballast`)
		t.Log(m.Run("df -h /"))
	}
	runSteps(l, []namedStep{
		{"two minutes later", func(l *Lab) { s.goBackAndForth(l, "a", func() { s.visitFor(l, 2*time.Minute) }) }},
		{"without local snapshots", s.goBackWithoutSnapshots},
		{"after a failover", s.goBackAfterFailover},
	})
}

func (s largeSite) shell(l *Lab, script string) string {
	l.t.Helper()
	return l.Waypoint("exec", "-project=wordpress", "-app=wordpress", "--", "sh", "-ec", "cd /var/www/html; "+script)
}

func (s largeSite) backUp(l *Lab) (id string) {
	awaitVolumes(l, s.project, isWhole)
	return regexp.MustCompile(`backup (\w{26}) of`).FindStringSubmatch(l.Waypoint("backup", "now", "-project=wordpress"))[1]
}

func (s largeSite) visitFor(l *Lab, duration time.Duration) {
	defer s.Start(l.t.Context(), time.Second, Addr("a"))()
	must.NoError(l.t, harness.Pause(l.t.Context(), duration))
}

func (s largeSite) goBackWithoutSnapshots(l *Lab) {
	id := s.backUp(l)
	s.goBackAndForth(l, "a", func() {
		for _, volume := range []string{"wordpress", "db"} {
			l.Waypoint("volume", "delete-snapshot", "-project=wordpress", approve, volume, id)
		}
	})
}

func (s largeSite) goBackAfterFailover(l *Lab) {
	s.backUp(l)
	victim := awaitVolumes(l, s.project, isWhole).GetWriter()
	witness := map[bool]string{true: "b", false: "a"}[victim == "a"]
	s.goBackAndForth(l, witness, func() {
		l.PowerOff(victim)
		defer s.Start(l.t.Context(), s.pause, Addr(witness))()
		awaitWrites(l, s.site)
	})
}

// goBackAndForth damages a photo, and calls meanwhile. Then it restores the site and undoes that, while a visitor uses a machine.
func (s largeSite) goBackAndForth(l *Lab, machine string, meanwhile func()) {
	describe := "find photos -type f | wc -l; sha256sum " + photos.Path(0)
	visitAll(l, s.site)()
	sound := s.shell(l, describe)
	awaitJournals(l, s.site)
	at := nextSecond(l)
	damaged := s.shell(l, "echo damage >>"+photos.Path(0)+"; "+describe)
	visitAll(l, s.site)() // Their confirmed writes take the damage to the copies.
	meanwhile()
	wantAll(l.t, s.shell(l, describe), damaged)

	s.failures = nil
	began := time.Now()
	stop := s.Start(l.t.Context(), s.pause, Addr(machine))
	l.t.Cleanup(stop)
	printed := l.Waypoint("restore", "-project=wordpress", approve, at)
	l.t.Logf("the restore has taken %s", time.Since(began).Round(time.Second))
	wantAll(l.t, s.shell(l, describe), sound)
	runUndo(l, printed)
	wantAll(l.t, s.shell(l, describe), damaged)
	ended := time.Now()
	awaitWrites(l, s.site)
	stop()
	s.wantNoFailure(l)
	fragileSite{versionedSite: versionedSite{site: s.site}}.forget(began, ended)
	s.wantAll(l)
}

// TestASiteThatFitsOnlyOnceIsTestedOnClones makes a site too large for a second copy by a sparse file, which takes no time.
// That file does not count in the ratio.
func TestASiteThatFitsOnlyOnceIsTestedOnClones(t *testing.T) {
	const count = 20_000
	l := StartCapped(t, Ready, Caps{Memory: "5G", Tasks: 8000, Disk: "10G"})
	initJournaled(l, "a", "b", "c")
	s := deployNotes(l, "notes", "", "")
	visitAll(l, s)()
	archive := photos.Archive(count)
	defer archive.Close()
	upload := l.Laptop("waypoint", "exec", "-i", "-project=notes", "-app=notes", "--",
		"sh", "-ec", "tar -xC /data; truncate -s 6G /data/sparse")
	upload.Stdin = archive
	l.show(upload)
	awaitVolumes(l, s.project, isWhole)
	l.Waypoint("backup", "now", "-project=notes")

	before, peak := usedInStores(l), 0
	meter := harness.StartWriter(t.Context(), func(ctx context.Context, _ int) error {
		peak = max(peak, usedInStores(l))
		return harness.Pause(ctx, time.Second)
	})
	defer meter.Stop()
	wantAll(t, l.Waypoint("backup", "test", "-project=notes"), "the bucket lists the same files")
	meter.Stop()
	share := float64(peak-before) / float64(count*photos.Size)
	t.Logf("ratio: the disk of the test, to the photos: %.3f; the bar is 0.1", share)
	if share > 0.1 {
		t.Error("the test has taken too much of the disk")
	}
	wantAll(t, l.Waypoint("backup", "status", "-project=notes"), "clones")
	s.wantAll(l)
}

// usedInStores returns the bytes in the fullest store of volumes.
func usedInStores(l *Lab) (most int) {
	for _, m := range l.Machines {
		printed, err := m.Try("sync -f " + store + "; df --output=used --block-size=1 " + store + " | tail -n 1")
		used, parseErr := strconv.Atoi(printed)
		if err := errors.Join(err, parseErr); err != nil {
			l.t.Error(err)
		}
		most = max(most, used)
	}
	return most
}

// smallSiteFile is the Compose file of a site whose page is a random text in its volume.
const smallSiteFile = `services:
  %s:
    image: busybox
    command: sh -c "[ -e /data/index.html ] || cat /proc/sys/kernel/random/uuid >/data/index.html; exec httpd -f -h /data"
    ports: ["80:80"]
    volumes: ["files:/data"]
volumes:
  files:
`

func TestFortySitesRebootAndComeBackOnAnotherMachine(t *testing.T) {
	l, _, recoveryFile := startJournaled(t, "a")
	var sites []*site
	pages := map[string]string{}
	for i := range 40 {
		name := fmt.Sprint("site", i)
		upIn(l, name, map[string]string{"compose.yaml": fmt.Sprintf(smallSiteFile, name)})
		page, err := l.Get(urlOf(name))
		must.NoError(t, err)
		pages[name] = page
		sites = append(sites, &site{project: name})
	}
	awaitPages := func(after string, began time.Time) {
		for name, want := range pages {
			l.Until(10*time.Minute, func() error {
				if page, err := l.Get(urlOf(name)); page != want {
					return fmt.Errorf("%s has the page %q, want %q: %v", name, page, want, err)
				}
				return nil
			})
		}
		t.Logf("all sites answer %s after %s", time.Since(began).Round(time.Second), after)
	}
	awaitJournals(l, sites...)
	began := time.Now()
	l.Waypoint("machine", "reboot", "-force", "a")
	awaitPages("the command to reboot", began)

	awaitJournals(l, sites...)
	loseMachines(l)
	addWithoutImages(l, "d")
	began = time.Now()
	l.Waypoint("machine", "init", "root@d", "-restore="+recoveryFile)
	awaitPages("the command to restore", began)
}
