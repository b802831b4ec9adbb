package contexts

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"waypoint/errs"
	"waypoint/test/must"
)

func store(t *testing.T) *Store {
	t.Helper()
	dir := t.TempDir()
	s, err := New(func(name string) string {
		if name == "XDG_CONFIG_HOME" {
			return dir
		}
		return ""
	})
	must.NoError(t, err)
	return s
}

func TestPutAndGetContext(t *testing.T) {
	s := store(t)
	want := &Context{Addrs: []string{"a:9701", "b:9701"}, CA: "sha256:00", Token: "wp1_x"}
	must.NoError(t, s.Put("prod", want))
	got, err := s.Get("prod")
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
}

func TestContextFilesArePrivate(t *testing.T) {
	s := store(t)
	must.NoError(t, os.MkdirAll(s.dir, 0o755))
	must.NoError(t, s.Put("prod", &Context{}))
	for path, want := range map[string]os.FileMode{
		s.dir:                             0o700,
		s.Path("prod"):                    0o600,
		filepath.Join(s.dir, defaultFile): 0o600,
	} {
		info, err := os.Stat(path)
		must.NoError(t, err)
		if info.Mode().Perm() != want {
			t.Errorf("%s has mode %o, want %o", path, info.Mode().Perm(), want)
		}
	}
}

func TestDeletingDefaultLeavesNoDefault(t *testing.T) {
	s := store(t)
	must.NoError(t, s.Put("one", &Context{}))
	must.NoError(t, s.Delete("one"))
	if name, err := s.Default(); err != nil || name != "" {
		t.Fatalf("default is %q, %v", name, err)
	}
	if _, err := s.Get("one"); !errs.Is(err, errs.NotFound) {
		t.Fatalf("got %v", err)
	}
}

func TestMissingAndInvalidNamesAreErrors(t *testing.T) {
	s := store(t)
	if err := s.Use("none"); !errs.Is(err, errs.NotFound) {
		t.Errorf("use: %v", err)
	}
	if err := s.Delete("none"); !errs.Is(err, errs.NotFound) {
		t.Errorf("delete: %v", err)
	}
	for _, name := range []string{"", "../x", "a/b", ".hidden", "a b"} {
		if err := s.Put(name, &Context{}); !errs.Is(err, errs.Invalid) {
			t.Errorf("put %q: %v", name, err)
		}
	}
}

func TestCorruptContextIsAnErrorAndCanBeDeleted(t *testing.T) {
	s := store(t)
	must.NoError(t, s.Put("one", &Context{}))
	must.NoError(t, os.WriteFile(s.Path("one"), []byte("{"), 0o600))
	if _, err := s.Get("one"); !errs.Is(err, errs.Invalid) {
		t.Fatalf("got %v", err)
	}
	must.NoError(t, s.Delete("one"))
}

func TestNewRequiresHome(t *testing.T) {
	if _, err := New(func(string) string { return "" }); !errs.Is(err, errs.Invalid) {
		t.Fatalf("got %v", err)
	}
}
