package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"waypoint/errs"
	"waypoint/internal/seal"
	"waypoint/test/must"
)

func material() *Material {
	return &Material{
		Node: Node{ClusterID: "C", NodeID: "N", Name: "a"},
		Key:  []byte("key"), Certs: [][]byte{[]byte("cert"), []byte("ca")}, Trusted: [][]byte{[]byte("ca")},
		Keyring: seal.New(), GossipKey: bytes.Repeat([]byte{7}, GossipKeySize),
	}
}

// node creates a complete data directory and releases its lock.
func node(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "data")
	d, err := Create(path)
	must.NoError(t, err)
	must.NoError(t, d.Begin(Pending{Operation: "bootstrap", NodeID: "N"}))
	must.NoError(t, d.Save(material()))
	must.NoError(t, d.Close())
	return path
}

// opened opens a directory until the test ends.
func opened(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(path)
	must.NoError(t, err)
	t.Cleanup(func() { d.Close() })
	return d
}

func TestNodeIsLoadedFromItsDirectory(t *testing.T) {
	d := opened(t, node(t))
	got, err := d.Load()
	must.NoError(t, err)
	want := material()
	if got.Node.NodeID != "N" || !bytes.Equal(got.Key, want.Key) || !slices.EqualFunc(got.Trusted, want.Trusted, bytes.Equal) ||
		!slices.EqualFunc(got.Certs, want.Certs, bytes.Equal) || !bytes.Equal(got.GossipKey, want.GossipKey) {
		t.Errorf("got %+v", got)
	}
}

// A full disk must not be reported as damage: the operator might discard a node
// that only needs more space.
func TestFullDiskIsNotReportedAsDamage(t *testing.T) {
	path := node(t)
	must.NoError(t, os.Symlink("/dev/full", filepath.Join(path, fileProbe)))
	_, err := Open(path)
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "nothing is lost") {
		t.Fatalf("on a full disk: %v", err)
	}
	opened(t, path) // with room again
	if exists(filepath.Join(path, fileProbe)) {
		t.Error("something is left behind")
	}
}

func TestOnlyTheOwnerCanRead(t *testing.T) {
	path := node(t)
	err := filepath.WalkDir(path, func(p string, e os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", p, info.Mode())
		}
		return err
	})
	must.NoError(t, err)
}

func TestCreateRefusesAnExistingNode(t *testing.T) {
	path := node(t)
	if _, err := Create(path); !errs.Is(err, errs.AlreadyExists) || !strings.Contains(err.Error(), path) {
		t.Errorf("got %v", err)
	}
	// The failed call releases the lock.
	opened(t, path)
}

func TestMissingNodeIsReported(t *testing.T) {
	if _, err := Open(filepath.Join(t.TempDir(), "none")); !errs.Is(err, errs.NotFound) {
		t.Errorf("got %v", err)
	}
	d := opened(t, t.TempDir())
	if _, err := d.Load(); !errs.Is(err, errs.NotFound) {
		t.Errorf("got %v", err)
	}
}

func TestInterruptedStartIsReportedAndRetried(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	d, err := Create(path)
	must.NoError(t, err)
	must.NoError(t, d.Begin(Pending{Operation: "join", NodeID: "N", TokenID: "T"}))
	must.NoError(t, d.SaveKey([]byte("key")))
	if _, err := d.Load(); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "again") {
		t.Errorf("load of half a node: %v", err)
	}
	d.Close()

	if d, err = Create(path); err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	p, err := d.Pending()
	if err != nil || p == nil || p.NodeID != "N" || p.TokenID != "T" {
		t.Fatalf("pending: %v, %v", p, err)
	}
	if key, err := d.PendingKey(); err != nil || string(key) != "key" {
		t.Errorf("key of the interrupted join: %q, %v", key, err)
	}
	must.NoError(t, d.Save(material()))
	if p, err := d.Pending(); p != nil || err != nil {
		t.Errorf("still pending: %v, %v", p, err)
	}
}

func TestDamagedFileIsNamedAndNothingIsReplaced(t *testing.T) {
	for _, name := range []string{fileNode, fileKey, fileCert, fileCA, fileKeyring, fileGossip} {
		for _, content := range []string{"", "x", "{\"format\":1}"} {
			path := node(t)
			file := filepath.Join(path, name)
			must.NoError(t, os.WriteFile(file, []byte(content), 0o600))
			d, err := Open(path)
			must.NoError(t, err)
			if _, err := d.Load(); err == nil || !strings.Contains(err.Error(), file) {
				t.Errorf("%s = %q: %v", name, content, err)
			}
			d.Close()
			if _, err := Create(path); err == nil {
				t.Errorf("%s = %q: the directory was created again", name, content)
			}
			if got, _ := os.ReadFile(file); string(got) != content {
				t.Errorf("%s was changed to %q", name, got)
			}
		}
	}
}

func TestLostNodeFileIsNotAnEmptyDirectory(t *testing.T) {
	path := node(t)
	must.NoError(t, os.Remove(filepath.Join(path, fileNode)))
	if _, err := Create(path); !errs.Is(err, errs.Conflict) {
		t.Errorf("create: %v", err)
	}
	d := opened(t, path)
	if _, err := d.Load(); !errs.Is(err, errs.Conflict) {
		t.Errorf("load: %v", err)
	}
}

func TestLaterFormatIsRefused(t *testing.T) {
	path := node(t)
	later := `{"format":2,"cluster_id":"C","node_id":"N"}`
	must.NoError(t, os.WriteFile(filepath.Join(path, fileNode), []byte(later), 0o600))
	d := opened(t, path)
	if _, err := d.Load(); err == nil || !strings.Contains(err.Error(), "format 2") {
		t.Errorf("got %v", err)
	}
}

// TestCloseUnlocksForEverybody has a copy of the lock, as a process that this one has forked has until it runs another
// program.
func TestCloseUnlocksForEverybody(t *testing.T) {
	d, err := Open(node(t))
	must.NoError(t, err)
	child, err := syscall.Dup(int(d.lock.Fd()))
	must.NoError(t, err)
	defer syscall.Close(child)
	if _, err := Open(d.Path()); !errs.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "in use") {
		t.Errorf("open it twice: %v", err)
	}
	must.NoError(t, d.Close())
	opened(t, d.Path())
}
