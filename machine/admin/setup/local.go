package setup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"waypoint/errs"
	"waypoint/internal/atomicfile"
)

const (
	machinesFile = "machines.json"
	keyringFile  = "root.keyring"
	snapshotFile = "before-upgrade.snapshot"
)

// Local is what the user's computer keeps about clusters beside their contexts, in a directory for each.
type Local struct{ dir string }

// Known says how ssh reaches a machine. It is needed when the cluster has lost its quorum, and cannot say so.
type Known struct {
	Name   string `json:"name"`
	Server string `json:"server,omitempty"`
	SSH    string `json:"ssh"`
}

// OpenLocal returns ${XDG_CONFIG_HOME:-$HOME/.config}/waypoint/clusters. It does not access the disk yet.
func OpenLocal(getenv func(string) string) (*Local, error) {
	base := getenv("XDG_CONFIG_HOME")
	if base == "" && getenv("HOME") == "" {
		return nil, errs.New(errs.Invalid, "no directory for the files of clusters: set HOME or XDG_CONFIG_HOME")
	}
	if base == "" {
		base = filepath.Join(getenv("HOME"), ".config")
	}
	return &Local{dir: filepath.Join(base, "waypoint", "clusters")}, nil
}

// path returns a file of a cluster. The ID comes from a server, so it must not lead out of the directory.
func (l *Local) path(clusterID, name string) string {
	return filepath.Join(l.dir, filepath.Base(filepath.Join("/", clusterID)), name)
}

// Machines returns the machines of a cluster that were set up from this computer.
func (l *Local) Machines(clusterID string) ([]Known, error) {
	var machines []Known
	data, err := os.ReadFile(l.path(clusterID, machinesFile))
	if err == nil {
		err = json.Unmarshal(data, &machines)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", l.path(clusterID, machinesFile), err)
	}
	return machines, nil
}

// SnapshotPath returns where the snapshot from before a cluster's last upgrade belongs, and creates that directory.
func (l *Local) SnapshotPath(clusterID string) (string, error) {
	path := l.path(clusterID, snapshotFile)
	return path, os.MkdirAll(filepath.Dir(path), 0o700)
}

// Forget removes a machine from the list of a cluster.
func (l *Local) Forget(clusterID, name string) error {
	return l.replace(clusterID, []string{name}, nil)
}

func (l *Local) remember(clusterID string, machines []*Machine) error {
	var names []string
	var known []Known
	for _, m := range machines {
		names = append(names, m.Name)
		known = append(known, Known{Name: m.Name, Server: m.Server, SSH: m.Destination})
	}
	return l.replace(clusterID, names, known)
}

func (l *Local) replace(clusterID string, names []string, with []Known) error {
	machines, err := l.Machines(clusterID)
	if err != nil {
		return err
	}
	machines = slices.DeleteFunc(machines, func(k Known) bool { return slices.Contains(names, k.Name) })
	data, err := json.MarshalIndent(append(machines, with...), "", "  ")
	if err != nil {
		return err
	}
	return writePrivate(l.path(clusterID, machinesFile), append(data, '\n'))
}

// saveKeyring returns the path of the file. It keeps a different keyring under another name, because old snapshots
// may need it.
func (l *Local) saveKeyring(clusterID string, keyring []byte) (string, error) {
	path := l.path(clusterID, keyringFile)
	old, err := os.ReadFile(path)
	if err == nil && !bytes.Equal(old, keyring) {
		hash := sha256.Sum256(old)
		err = writePrivate(fmt.Sprintf("%s.%x", path, hash[:4]), old)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return path, writePrivate(path, keyring)
}

func writePrivate(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, data, 0o600)
}
