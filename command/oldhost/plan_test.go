package oldhost

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"waypoint/errs"
	"waypoint/internal/envfile"
	"waypoint/test/must"
)

func TestVariablesKeepTheirValues(t *testing.T) {
	random := rand.New(rand.NewPCG(6, 1))
	pieces := []string{"$", "${A}", "$A", `\`, "n", "0", `"`, "'", "\n", "\r", "\t", " #", "=", "é", "`"}
	for range 2000 {
		value := ""
		for range random.IntN(7) {
			value += pieces[random.IntN(len(pieces))]
		}
		text := envFile([]string{"PATH=/bin", "V=" + value}, []string{"PATH=/bin"}, nil)
		entries, err := envfile.Parse(text, func(string) (string, bool) { return "wrong", true })
		if err != nil || len(entries) != 1 || entries[0].Value != value {
			t.Fatalf("%q became %q, which means %v: %v", value, text, entries, err)
		}
	}
}

func TestDirectoriesShareVolumesOnlyIfTheyOverlap(t *testing.T) {
	p := &planner{Plan: Plan{Volumes: map[string]Source{}}}
	for _, row := range []origin{
		{path: "/a/data", kind: "d", place: place{volume: "dir-data"}},
		{path: "/a/data", kind: "d", place: place{volume: "dir-data"}},
		{path: "/a/data/x/data", kind: "d", place: place{volume: "dir-data", bind: "./data/x/data"}},
		{path: "/a/data/x/key", kind: "f", place: place{volume: "dir-data", subpath: "x/key"}},
		{path: "/a/data2/data", kind: "d", place: place{volume: "dir-data_2"}},
	} {
		o := &origin{path: row.path, kind: row.kind, volume: "dir-data"}
		if err := p.choosePlace(t.Context(), o); o.place != row.place {
			t.Errorf("%s is mounted as %+v, want %+v: %v", row.path, o.place, row.place, err)
		}
	}
}

func TestEditsAreNeverOverwritten(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "blog")
	path := filepath.Join(dir, "compose.yaml")
	update := func(content, want string) error {
		d, err := OpenDirectory(dir, "ssh://a/blog")
		must.NoError(t, err)
		err = d.Update(&Plan{Files: map[string]File{"compose.yaml": {Content: []byte(content)}}})
		if got, _ := os.ReadFile(path); string(got) != want {
			t.Errorf("the file has %q, want %q", got, want)
		}
		return err
	}
	must.NoError(t, update("one", "one"))
	must.NoError(t, update("two", "two"))
	must.NoError(t, os.WriteFile(path, []byte("edited"), 0o600))
	must.NoError(t, update("two", "edited"))
	if err := update("three", "edited"); !errs.Is(err, errs.Conflict) {
		t.Errorf("changes on both sides give %v", err)
	}
	if _, err := OpenDirectory(dir, "ssh://b/blog"); !errs.Is(err, errs.AlreadyExists) {
		t.Errorf("the directory of another source gives %v", err)
	}
}
