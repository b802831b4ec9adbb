package contexts_test

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"waypoint/command/contexts"
	"waypoint/errs"
	"waypoint/test/must"
)

// Any context file with any name is either invalid or stays the same when written
// again, and no name leads out of the directory.
func FuzzContext(f *testing.F) {
	f.Add("prod", []byte(`{"addrs":["a:1","b:2"],"ca":"sha256:00","token":"wp1_x"}`))
	f.Add("../../x", []byte(`{}`))
	f.Add("prod", []byte(`null`))
	f.Add("prod", []byte(`{"addrs":[null],"ca":7}`))
	dir := f.TempDir()
	store, err := contexts.New(func(name string) string {
		if name == "XDG_CONFIG_HOME" {
			return dir
		}
		return ""
	})
	must.NoError(f, err)
	f.Fuzz(func(t *testing.T, name string, data []byte) {
		if contexts.CheckName(name) != nil {
			if _, err := store.Get(name); !errs.Is(err, errs.Invalid) {
				t.Fatalf("name %q: %v", name, err)
			}
			if err := store.Put(name, &contexts.Context{}); !errs.Is(err, errs.Invalid) {
				t.Fatalf("name %q: %v", name, err)
			}
			return
		}
		if filepath.Dir(store.Path(name)) != filepath.Join(dir, "waypoint", "contexts") {
			t.Fatalf("name %q leads to %s", name, store.Path(name))
		}
		must.NoError(t, os.MkdirAll(filepath.Dir(store.Path(name)), 0o700))
		must.NoError(t, os.WriteFile(store.Path(name), data, 0o600))
		c, err := store.Get(name)
		if err != nil {
			if !errs.Is(err, errs.Invalid) {
				t.Fatalf("error of another kind: %v", err)
			}
		} else {
			must.NoError(t, store.Put(name, c))
			if again, err := store.Get(name); err != nil || !reflect.DeepEqual(again, c) {
				t.Fatalf("%+v became %+v, %v", c, again, err)
			}
		}
		must.NoError(t, store.Delete(name))
	})
}
