package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/api/entrypointpb"
	"waypoint/test/must"
)

func configFile(path, content string) *entrypointpb.ConfigFile {
	return &entrypointpb.ConfigFile{Name: "F", Path: path, Content: content}
}

// expect compares a file's content and permissions.
func expect(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || string(got) != content {
		t.Errorf("%s holds %q (%v), want %q", path, got, err, content)
	}
	if info, err := os.Stat(path); err == nil && info.Mode() != mode {
		t.Errorf("%s has mode %v, want %v", path, info.Mode(), mode)
	}
}

// tree lists what is below a directory.
func tree(t *testing.T, dir string) string {
	t.Helper()
	var all []string
	must.NoError(t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if path != dir {
			all = append(all, strings.TrimPrefix(path, dir+"/"))
		}
		return err
	}))
	return strings.Join(all, " ")
}

func TestUpdateWritesAndRemoves(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o077))
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	must.NoError(t, os.WriteFile(at("image"), []byte("image"), 0o644))
	f := NewSet((*os.File).Write)
	update := func(rewrite bool, want ...*entrypointpb.ConfigFile) {
		t.Helper()
		for _, failure := range f.Update(want, rewrite) {
			t.Error(failure.Err)
		}
	}
	shared := configFile(at("x/y/shared"), "1")
	shared.Mode = 0o644
	update(true, configFile(at("image"), "config"), shared, configFile(at("x/secret"), "s"))
	expect(t, at("image"), "config", 0o600)
	expect(t, at("x/y/shared"), "1", 0o644)
	expect(t, at("x/secret"), "s", 0o600)
	for _, name := range []string{"x", "x/y"} {
		if info, err := os.Stat(at(name)); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("directory %s: %v, %v", name, info.Mode(), err)
		}
	}
	// What the application has changed stays until it is rewritten.
	must.NoError(t, os.WriteFile(at("x/secret"), []byte("changed"), 0o600))
	update(false, shared, configFile(at("x/secret"), "s"))
	expect(t, at("x/secret"), "changed", 0o600)
	update(true, shared, configFile(at("x/secret"), "s"))
	expect(t, at("x/secret"), "s", 0o600)
	// A file becomes a directory and a directory a file.
	update(false, configFile(at("x/secret/deep"), "d"), configFile(at("x/y"), "y"))
	if got := tree(t, dir); got != "x x/secret x/secret/deep x/y" {
		t.Errorf("there is %s", got)
	}
	// A directory with files of others stays.
	must.NoError(t, os.WriteFile(at("x/other"), nil, 0o600))
	update(false)
	if got := tree(t, dir); got != "x x/other" {
		t.Errorf("there is %s", got)
	}
	must.NoError(t, os.Remove(at("x/other")))
	update(false)
	if got := tree(t, dir); got != "" {
		t.Errorf("there is %s", got)
	}
}

func TestUpdateContinuesAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain")
	must.NoError(t, os.WriteFile(plain, []byte("text"), 0o600))
	must.NoError(t, os.Mkdir(filepath.Join(dir, "folder"), 0o700))
	owned := configFile(filepath.Join(dir, "owned"), "o")
	owned.Owner = "no-such-user-here"
	want := []*entrypointpb.ConfigFile{
		configFile("relative", "r"),
		configFile("/proc/waypoint/x", "p"), // does not allow new directories, not even root's
		configFile(plain+"/x", "x"),
		configFile(filepath.Join(dir, "folder"), "f"),
		owned,
		configFile(filepath.Join(dir, "good"), "g"),
	}
	f := NewSet((*os.File).Write)
	failures := f.Update(want, true)
	if len(failures) != 5 {
		t.Errorf("%d failures: %v", len(failures), failures)
	}
	for _, failure := range failures {
		if !strings.Contains(failure.Err.Error(), filepath.Base(failure.Path)) && !strings.Contains(failure.Err.Error(), filepath.Base(filepath.Dir(failure.Path))) {
			t.Errorf("failure of %s: %v", failure.Path, failure.Err)
		}
	}
	expect(t, filepath.Join(dir, "owned"), "o", 0o600)
	expect(t, filepath.Join(dir, "good"), "g", 0o600)
	if got := tree(t, dir); got != "folder good owned plain" {
		t.Errorf("there is %s", got)
	}
	f.Update(nil, true)
	if got := tree(t, dir); got != "folder plain" {
		t.Errorf("after the variables have gone there is %s", got)
	}
}

func TestOwnerIsSetIfPossible(t *testing.T) {
	path := filepath.Join(t.TempDir(), "f")
	file := configFile(path, "x")
	file.Owner, file.Mode = "12345:54321", 0o640
	failures := NewSet((*os.File).Write).Update([]*entrypointpb.ConfigFile{file}, true)
	expect(t, path, "x", 0o640)
	info, err := os.Stat(path)
	must.NoError(t, err)
	owner := info.Sys().(*syscall.Stat_t)
	if os.Geteuid() == 0 {
		if len(failures) != 0 || owner.Uid != 12345 || owner.Gid != 54321 {
			t.Errorf("%d:%d, %v", owner.Uid, owner.Gid, failures)
		}
	} else if len(failures) != 1 || !errors.Is(failures[0].Err, fs.ErrPermission) || int(owner.Uid) != os.Geteuid() {
		t.Errorf("%d:%d, %v", owner.Uid, owner.Gid, failures)
	}
}

func TestResolveOwner(t *testing.T) {
	dir := t.TempDir()
	a := accounts{users: filepath.Join(dir, "passwd"), groups: filepath.Join(dir, "group")}
	must.NoError(t, os.WriteFile(a.users, []byte("root:x:0:0::/root:/bin/sh\n# note\n\nbad\napp:x:1001:1002::/:/bin/false\nodd:x:-1:0\n"), 0o600))
	must.NoError(t, os.WriteFile(a.groups, []byte("root:x:0:\nweb:x:33:app,root"), 0o600))
	for owner, want := range map[string][2]int{
		"": {-1, -1}, "app": {1001, -1}, "app:web": {1001, 33}, ":web": {-1, 33}, "7:8": {7, 8}, "app:": {1001, -1}, "0:web": {0, 33},
	} {
		uid, gid, err := a.resolve(owner)
		if err != nil || uid != want[0] || gid != want[1] {
			t.Errorf("%q is %d:%d (%v), want %v", owner, uid, gid, err, want)
		}
	}
	for _, owner := range []string{"nobody", "app:nobody", "odd", "-1", "4294967296", "bad"} {
		if _, _, err := a.resolve(owner); err == nil || !strings.Contains(err.Error(), dir) {
			t.Errorf("%q: %v", owner, err)
		}
	}
	if _, _, err := (accounts{users: filepath.Join(dir, "none")}).resolve("app"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a file: %v", err)
	}
}

func TestFailureSaysWhetherTheContentIsMissing(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	f := NewSet((*os.File).Write)
	if failures := f.Update([]*entrypointpb.ConfigFile{configFile(at("old"), "x"), configFile(at("kept"), "k")}, true); len(failures) != 0 {
		t.Fatal(failures)
	}
	must.NoError(t, os.Remove(at("old")))
	must.NoError(t, os.Mkdir(at("old"), 0o700)) // not to be removed as a file
	f.write = func(*os.File, []byte) (int, error) { return 0, syscall.ENOSPC }
	got := make(map[string]bool)
	for _, failure := range f.Update([]*entrypointpb.ConfigFile{configFile(at("kept"), "k"), configFile(at("new"), "n")}, true) {
		got[filepath.Base(failure.Path)] = failure.Missing
	}
	if len(got) != 3 || got["old"] || got["kept"] || !got["new"] {
		t.Errorf("missing: %v", got)
	}
	f.Update([]*entrypointpb.ConfigFile{configFile(at("kept"), "other")}, true)
	if hasContent(at("kept"), "other") || !hasContent(at("kept"), "k") {
		t.Error("an old content is taken for the new one")
	}
}
