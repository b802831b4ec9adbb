package files

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"waypoint/api/entrypointpb"
	"waypoint/test/must"
)

func TestKeptFileFollowsTheConfigurationUntilTheAppChangesIt(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		path := filepath.Join(t.TempDir(), "rules")
		lasting := rapid.SampledFrom([]string{path, path + "-volume/copy"}).Draw(r, "lasting")
		configured, changed := "initial", ""
		var set *Set
		replaceContainer := func() {
			if lasting != path {
				must.NoError(t, os.WriteFile(path, []byte("from the image"), 0o600))
			}
			set = NewSet((*os.File).Write)
			set.Keep(path, lasting)
		}
		replaceContainer()
		for range 6 {
			failures := set.Update([]*entrypointpb.ConfigFile{configFile(path, configured)}, true)
			isReported := len(failures) == 1 && errors.Is(failures[0].Err, errChanged) && !failures[0].Missing
			if !hasContent(path, cmp.Or(changed, configured)) || isReported != (changed != "") {
				r.Fatalf("want %q or else %q; failures: %v", changed, configured, failures)
			}
			switch rapid.SampledFrom([]string{"configure", "change", "remove"}).Draw(r, "action") {
			case "configure":
				configured += "+"
			case "change":
				changed += "mine"
				must.NoError(t, os.WriteFile(path, []byte(changed), 0o600))
			case "remove":
				changed = ""
				must.NoError(t, os.Remove(path))
			}
			if rapid.Bool().Draw(r, "new container") {
				must.NoError(t, set.Save(false))
				replaceContainer()
			}
		}
	})
}

func TestKeptFileIsSavedWhenItHasSettled(t *testing.T) {
	dir := t.TempDir()
	path, lasting := filepath.Join(dir, "rules"), filepath.Join(dir, "copy")
	set := NewSet((*os.File).Write)
	set.Keep(path, lasting)
	set.Update([]*entrypointpb.ConfigFile{configFile(path, "initial")}, true)
	for _, content := range []string{"ha", "half and half"} {
		must.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		must.NoError(t, set.Save(true))
	}
	if got := tree(t, dir); got != "rules" {
		t.Errorf("while the app writes, there are %s", got)
	}
	must.NoError(t, set.Save(true))
	expect(t, lasting, "half and half", 0o600)

	must.NoError(t, os.Truncate(path, maxKept+1))
	if set.Save(false) == nil {
		t.Error("a file that is too large is dropped without a word")
	}
	must.NoError(t, os.Remove(path))
	must.NoError(t, os.Symlink(lasting, path))
	if set.Save(false) == nil {
		t.Error("the app's link is followed")
	}
	expect(t, lasting, "half and half", 0o600)
}
