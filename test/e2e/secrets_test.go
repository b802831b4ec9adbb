package e2e

import (
	"bytes"
	"encoding/base64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"

	"waypoint/test/must"
)

// TestVariablesAreSealed looks for the values of variables in all that a cluster keeps and
// shows: the Raft log and the other files of a node, its log, a snapshot, and the records.
func TestVariablesAreSealed(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	c := startCluster(t, 1)
	copyExample(t, c, "hello")
	file := filepath.Join(c.WorkDir, "waypoint.hcl")
	text, err := os.ReadFile(file)
	must.NoError(t, err)
	text = bytes.Replace(text, []byte("GREETING = "), []byte("PASSWORD = var.password\n      GREETING = "), 1)
	must.NoError(t, os.WriteFile(file, append(text, "\nvariable \"password\" {}\n"...), 0o600))
	stored, given, wrong := "stored-Xk29fQ", "given-Lw83nZ", "wrong-Pr47vB"
	mustRun(t, c, ctx, "project", "apply", "-var=password="+stored, "hello")
	mustRun(t, c, ctx, "up", "-var=greeting="+given)
	if out, err := c.Run(ctx, "up", "-var=instances="+wrong); err == nil {
		t.Errorf("deployed %s instances:\n%s", wrong, out)
	}

	kept := map[string][]byte{}
	archive := filepath.Join(c.Dir, "saved")
	mustRun(t, c, ctx, "operator", "snapshot", "save", archive)
	kept["the snapshot"] = unpack(t, archive)
	for _, args := range [][]string{
		{"job", "list", "-json"}, {"build", "list", "-json"}, {"deployment", "list", "-json"}, {"release", "list", "-json"},
		{"project", "inspect", "-json", "hello"}, {"status", "-json"},
	} {
		kept[args[0]] = []byte(mustRun(t, c, ctx, args...))
	}
	node := c.Nodes[0]
	if kept["the node's log"], err = os.ReadFile(node.Log); err != nil {
		t.Fatal(err)
	}
	var data []byte
	err = filepath.WalkDir(node.Data, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		data = append(data, content...)
		return err
	})
	must.NoError(t, err)
	kept["the data directory"] = data
	for name, content := range kept {
		if name != "the node's log" && !bytes.Contains(content, []byte("hello")) {
			t.Errorf("%s has nothing about the project", name)
		}
		for _, secret := range []string{stored, given, wrong} {
			if bytes.Contains(content, []byte(secret)) || bytes.Contains(content, []byte(base64.StdEncoding.EncodeToString([]byte(secret)))) {
				t.Errorf("%s has the value %q", name, secret)
			}
		}
	}
}

// unpack returns the rows of a snapshot archive, as they are stored.
func unpack(t *testing.T, archive string) []byte {
	t.Helper()
	packed, err := os.ReadFile(archive)
	must.NoError(t, err)
	begin := bytes.Index(packed, []byte{0x28, 0xb5, 0x2f, 0xfd}) // the magic number of zstd
	if begin < 0 {
		t.Fatal("the archive has no compressed rows")
	}
	reader, err := zstd.NewReader(bytes.NewReader(packed[begin:]))
	must.NoError(t, err)
	defer reader.Close()
	rows, _ := io.ReadAll(reader) // it ends with an error, because checksums follow
	return rows
}
