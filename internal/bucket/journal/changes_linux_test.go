package journal

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/api/journalpb"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// changing is a volume whose streams come from the kernel.
type changing struct {
	*testing.T
	volume *btrfs.Volume
	rounds int
}

func newChanging(t *testing.T) *changing {
	store, err := btrfs.Open(t.Context(), btrfstest.New(t))
	must.NoError(t, err)
	t.Cleanup(func() { store.Close() })
	c := &changing{T: t, volume: store.Volume("v")}
	must.NoError(t, c.volume.MakeLive(1, ""))
	must.NoError(t, c.volume.Snapshot(1, "r0"))
	return c
}

// round returns the changes since the last call.
func (c *changing) round() *journalpb.Changes {
	c.rounds++
	name, parent := fmt.Sprint("r", c.rounds), fmt.Sprint("r", c.rounds-1)
	must.NoError(c, c.volume.Snapshot(1, name))
	var stream bytes.Buffer
	must.NoError(c, c.volume.Send(c.Context(), name, parent, &stream))
	changes, err := readChanges(&stream)
	must.NoError(c, err)
	return changes
}

// files returns the contents of the regular files, by their paths.
func (c *changing) files() map[string]string {
	files, root := map[string]string{}, os.DirFS(c.volume.LivePath(1))
	must.NoError(c, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(root, name)
		files[name] = string(content)
		return err
	}))
	return files
}

func TestChangesHaveTheNamesThatUsersKnow(t *testing.T) {
	c := newChanging(t)
	for _, step := range []struct{ script, want string }{
		{"mkdir a; echo 1 >a/one; echo 2 >two", "a CREATED, a/one CREATED, two CREATED"},
		{"echo more >>a/one", "a/one CHANGED"},
		{"echo saved >temporary; mv temporary two", "two CHANGED"},
		{"mv a b", "a MOVED_AWAY, b MOVED_HERE"},
		{"mv two b/three", "b/three MOVED_HERE, two MOVED_AWAY"},
		{"rm -r b", "b DELETED, b/one DELETED, b/three DELETED"},
	} {
		must.NoError(t, exec.Command("sh", "-ec", `cd "$0"; `+step.script, c.volume.LivePath(1)).Run())
		var got []string
		for _, p := range c.round().GetPaths() {
			got = append(got, string(p.GetPath())+" "+strings.TrimPrefix(p.GetKind().String(), "KIND_"))
		}
		if strings.Join(got, ", ") != step.want {
			t.Errorf("the changes of %q are %q, want %q", step.script, got, step.want)
		}
	}
}

func TestNoChangeOfAFileGoesUnlisted(t *testing.T) {
	c := newChanging(t)
	random := rand.New(rand.NewPCG(1, 2))
	anyPath := func() string {
		name := c.volume.LivePath(1)
		for range 1 + random.IntN(3) {
			name = filepath.Join(name, fmt.Sprint(random.IntN(3)))
		}
		return name
	}
	operations := []func() error{
		func() error { return os.MkdirAll(anyPath(), 0o755) },
		func() error { return os.WriteFile(anyPath(), fmt.Append(nil, random.Int()), 0o644) },
		func() error { return os.Rename(anyPath(), anyPath()) },
		func() error { return os.Remove(anyPath()) },
	}
	for range 40 {
		before := c.files()
		for range 20 {
			_ = operations[random.IntN(len(operations))]() // Many do not fit their random paths.
		}
		changes, after := c.round(), c.files()
		either := maps.Clone(before)
		maps.Copy(either, after)
		for name := range either {
			if before[name] != after[name] && kindAt(changes, name) == 0 {
				t.Fatalf("round %d has changed %s, but lists only %v", c.rounds, name, changes)
			}
		}
	}
}
