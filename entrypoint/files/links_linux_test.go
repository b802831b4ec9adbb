package files

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/api/entrypointpb"
	"waypoint/internal/need"
	"waypoint/test/must"
)

const nobody = 65534 // another user than root

// place is where root writes files for an app whose user is hostile.
type place struct {
	*testing.T
	dir string
	set *Set
}

// newPlace returns a place with a directory of the system, which only root may
// change, and one of the app.
func newPlace(t *testing.T) *place {
	need.Root(t)
	p := &place{t, t.TempDir(), NewSet((*os.File).Write)}
	must.NoError(t, os.Chmod(filepath.Dir(p.dir), 0o755))
	for _, name := range []string{"system", "app", "app/private"} {
		must.NoError(t, os.Mkdir(p.at(name), 0o755))
	}
	for _, path := range []string{"system/passwd", "app/private/key"} {
		must.NoError(t, os.WriteFile(p.at(path), []byte("root's"), 0o600))
	}
	must.NoError(t, os.Chmod(p.at("app/private"), 0o700))
	must.NoError(t, os.Chown(p.at("app"), nobody, nobody))
	return p
}

func (p *place) at(name string) string { return filepath.Join(p.dir, name) }

// update writes the files with these names for the app's user, and returns what failed.
func (p *place) update(names ...string) (failed string) {
	var want []*entrypointpb.ConfigFile
	for _, name := range names {
		file := configFile(p.at(name), "app's")
		file.Owner = "65534:65534"
		want = append(want, file)
	}
	for _, failure := range p.set.Update(want, true) {
		failed += failure.Err.Error() + "\n"
	}
	return failed
}

// expectSystemUntouched fails if root's files are not as newPlace made them.
func (p *place) expectSystemUntouched() {
	p.Helper()
	expect(p.T, p.at("system/passwd"), "root's", 0o600)
	if got := tree(p.T, p.at("system")); got != "passwd" {
		p.Errorf("the directory of the system has %s", got)
	}
	info, err := os.Lstat(p.at("system"))
	must.NoError(p.T, err)
	if info.Mode().Perm() != 0o755 || info.Sys().(*syscall.Stat_t).Uid != 0 {
		p.Errorf("the directory of the system has mode %v", info.Mode())
	}
}

func TestLinksOfOthersAreNotFollowed(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Symlink(p.at("system"), p.at("app/conf")))
	must.NoError(t, os.Symlink("../system", p.at("app/relative")))
	for _, name := range []string{"app/conf/passwd", "app/conf/new/file", "app/relative/passwd"} {
		if got := p.update(name); !strings.Contains(got, "symbolic link") || !strings.Contains(got, "use a path without it") {
			t.Errorf("%s: %s", name, got)
		}
	}
	p.expectSystemUntouched()
	must.NoError(t, os.Symlink(p.at("system/passwd"), p.at("app/file")))
	if got := p.update("app/file"); got != "" {
		t.Error(got)
	}
	expect(t, p.at("app/file"), "app's", 0o600) // in the link's place
	p.expectSystemUntouched()
}

func TestFilesBehindNewLinksAreNotRemoved(t *testing.T) {
	p := newPlace(t)
	if got := p.update("app/conf/passwd", "app/new/system/file"); got != "" {
		t.Fatal(got)
	}
	must.NoError(t, os.Rename(p.at("app/conf"), p.at("app/old")))
	must.NoError(t, os.Symlink(p.at("system"), p.at("app/conf")))
	must.NoError(t, os.RemoveAll(p.at("app/new")))
	must.NoError(t, os.Symlink(p.dir, p.at("app/new")))
	if got := p.update(); !strings.Contains(got, "remove "+p.at("app/conf/passwd")) {
		t.Errorf("failures: %s", got)
	}
	p.expectSystemUntouched()
}

func TestLinksOfRootAreFollowed(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Mkdir(p.at("run"), 0o755))
	must.NoError(t, os.Symlink(p.at("run"), p.at("absolute")))
	must.NoError(t, os.Symlink("../absolute", p.at("run/again")))
	must.NoError(t, os.Symlink("loop", p.at("loop")))
	if got := p.update("absolute/again/etc/file"); got != "" {
		t.Error(got)
	}
	expect(t, p.at("run/etc/file"), "app's", 0o600)
	if got := p.update("loop/file"); !strings.Contains(got, syscall.ELOOP.Error()) {
		t.Errorf("a loop: %s", got)
	}
	if got := tree(t, p.at("run")); got != "again" {
		t.Errorf("left behind: %s", got)
	}
}

// The app's user exchanges directories and links all the time, so that each of them
// comes between two steps sooner or later.
func TestDirectoriesThatAreReplacedMeanwhile(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Symlink(p.at("system"), p.at("app/link")))
	stop, stopped := make(chan struct{}), make(chan error)
	go func() {
		runtime.LockOSThread() // and never unlocked: the thread ends with its user
		if err := unix.Setfsuid(nobody); err != nil {
			stopped <- err
			return
		}
		app, exchanges := p.at("app"), 0
		for {
			for _, name := range []string{"link", "private"} {
				if unix.Renameat2(unix.AT_FDCWD, app+"/conf", unix.AT_FDCWD, app+"/"+name, unix.RENAME_EXCHANGE) == nil {
					exchanges++
				}
			}
			select {
			case <-stop:
				if exchanges == 0 {
					stopped <- errors.New("nothing was exchanged")
				}
				close(stopped)
				return
			default:
			}
		}
	}()
	for range 500 {
		p.update("app/conf/passwd")
		p.update()
	}
	close(stop)
	must.NoError(t, <-stopped)
	p.expectSystemUntouched()
	for _, name := range []string{"conf", "link", "private"} { // one of them is root's private one
		key := p.at("app/" + name + "/key")
		if _, err := os.Stat(key); err != nil {
			continue
		}
		if info, err := os.Stat(filepath.Dir(key)); err != nil || info.Mode().Perm() != 0o700 {
			t.Errorf("the private directory has mode %v (%v)", info.Mode(), err)
		}
	}
}

// In a user namespace, the owner of a file cannot be one that it does not know.
func TestFileIsWrittenWithoutAnUnknownOwner(t *testing.T) {
	const env = "TEST_FILE_IN_NAMESPACE"
	if path := os.Getenv(env); path != "" {
		file := configFile(path, "x")
		file.Owner = "12345"
		failures := NewSet((*os.File).Write).Update([]*entrypointpb.ConfigFile{file}, true)
		if len(failures) != 1 || failures[0].Missing || !errors.Is(failures[0].Err, syscall.EINVAL) {
			t.Errorf("%v", failures)
		}
		return
	}
	path := filepath.Join(t.TempDir(), "f")
	test := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	test.Env = append(os.Environ(), env+"="+path)
	test.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
	}
	out, err := test.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip("needs user namespaces")
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	expect(t, path, "x", 0o600)
}
