package files

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/api/entrypointpb"
	"waypoint/test/must"
)

// updateAsNobody is Set.Update for a user without rights.
func updateAsNobody(s *Set, file *entrypointpb.ConfigFile) <-chan []Failure {
	result := make(chan []Failure, 1)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine, and its user with it.
		_ = unix.Setfsuid(nobody)
		result <- s.Update([]*entrypointpb.ConfigFile{file}, true)
	}()
	return result
}

func TestGrantedFileIsWrittenInPlace(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Chmod(p.dir, 0o755))
	path := p.at("system/new/app.conf")
	file := &entrypointpb.ConfigFile{Path: path, Mode: 0o444, Content: "the first content"}
	if failures := <-updateAsNobody(p.set, file); len(failures) != 1 || !failures[0].Missing {
		t.Fatalf("without a grant, the failures are %v", failures)
	}

	p.set.ExpectGrants([]string{path}, time.Now().Add(time.Minute))
	waiting := updateAsNobody(p.set, file)
	must.NoError(t, Grant(path, nobody))
	failures := <-waiting
	shorter := &entrypointpb.ConfigFile{Path: path, Mode: 0o444, Content: "second"}
	failures = append(failures, <-updateAsNobody(p.set, shorter)...)
	info, err := os.Stat(path)
	must.NoError(t, err)
	if len(failures) > 0 || !hasContent(path, "second") || info.Mode() != 0o444 {
		t.Errorf("the failures are %v, and the mode is %v", failures, info.Mode())
	}
}

func TestNothingIsGrantedWhereTheUserHasASay(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Symlink(p.at("system"), p.at("app/link")))
	must.NoError(t, Grant(p.at("app/link/passwd"), nobody))
	must.NoError(t, Grant(p.at("app/private/key"), nobody))
	must.NoError(t, Grant(p.at("app/new/file"), nobody))
	for _, name := range []string{"system/passwd", "app/private/key"} {
		info, err := os.Stat(p.at(name))
		must.NoError(t, err)
		if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 0 {
			t.Errorf("%s belongs to user %d", name, uid)
		}
	}
	if _, err := os.Stat(p.at("app/new")); err == nil {
		t.Error("root has made a directory that the user could have made")
	}
}

func TestFileIsGrantedWithoutTheCapabilityToChangeOwners(t *testing.T) {
	p := newPlace(t)
	must.NoError(t, os.Chmod(p.dir, 0o755))
	path := p.at("system/app.conf")
	granted := make(chan error, 1)
	go func() {
		runtime.LockOSThread() // The thread ends with the goroutine.
		var none [2]unix.CapUserData
		err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
		granted <- errors.Join(err, Grant(path, nobody), GrantDir(p.at("system/kept"), nobody))
	}()
	must.NoError(t, <-granted)

	for _, path := range []string{path, p.at("system/kept/copy")} {
		set := NewSet((*os.File).Write)
		set.ExpectGrants([]string{path}, time.Now())
		failures := <-updateAsNobody(set, &entrypointpb.ConfigFile{Path: path, Mode: 0o444, Content: "hello"})
		if len(failures) > 0 || !hasContent(path, "hello") {
			t.Errorf("%s is not written: %v", path, failures)
		}
	}
}
