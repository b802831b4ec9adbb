package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"waypoint/test/must"
)

func TestLocalFilesKeepMachinesAndEveryKeyring(t *testing.T) {
	dir := t.TempDir()
	local, err := OpenLocal(func(string) string { return dir })
	must.NoError(t, err)
	must.NoError(t, local.remember("one", []*Machine{{Name: "a", Destination: "old"}, {Name: "b"}}))
	must.NoError(t, local.remember("one", []*Machine{{Name: "a", Server: "n1", Destination: "root@a"}}))
	must.NoError(t, local.remember("two", []*Machine{{Name: "c"}}))
	must.NoError(t, local.Forget("one", "b"))
	known, err := local.Machines("one")
	must.NoError(t, err)
	wantEqual(t, fmt.Sprint(known), "[{a n1 root@a}]")

	for _, keyring := range []string{"first", "first", "second"} {
		path, err := local.saveKeyring("../../one", []byte(keyring))
		must.NoError(t, err)
		wantEqual(t, path, filepath.Join(dir, "waypoint/clusters/one/root.keyring"))
	}
	files, _ := filepath.Glob(filepath.Join(dir, "waypoint/clusters/one/root.keyring*"))
	var contents []string
	for _, file := range files {
		data, _ := os.ReadFile(file)
		info, err := os.Stat(file)
		must.NoError(t, err)
		contents = append(contents, fmt.Sprintf("%s %o", data, info.Mode()))
	}
	wantEqual(t, fmt.Sprint(contents), "[second 600 first 600]")
}
