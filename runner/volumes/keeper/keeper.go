// Package keeper keeps the backups of other machines' volumes on a runner's disk, and connects restic with such a
// keeper through the nodes of the cluster. A keeper is a server for restic's REST protocol. It opens no port, gets
// only encrypted files, and stores them so that "restic --repo FOLDER" can read them without it.
//
// It must not know jobs, nor when backups are made.
package keeper

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"

	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/diskspace"
)

const (
	maxFile = 1 << 30 // bytes; restic's largest files have 128 MiB
	// maxReserve is the space that backups leave free, or a tenth of a small disk: the machine has its own apps.
	maxReserve = 2 << 30
	listType   = "application/vnd.x.restic.rest.v2"
)

var (
	folderName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,254}$`)
	filePath   = regexp.MustCompile(`^/(data|index|keys|locks|snapshots)/([0-9a-f]{64})?$`)
	fileName   = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// repository is the folder of a repository.
type repository string

// ServeHTTP implements restic's REST protocol in version 2.
func (dir repository) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	err := dir.serve(w, r)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		http.NotFound(w, r)
	case errors.Is(err, fs.ErrExist):
		http.Error(w, err.Error(), http.StatusForbidden)
	case errs.Is(err, errs.Invalid):
		http.Error(w, err.Error(), http.StatusBadRequest)
	case errs.Is(err, errs.Exhausted):
		http.Error(w, err.Error(), http.StatusInsufficientStorage)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (dir repository) serve(w http.ResponseWriter, r *http.Request) error {
	path, kind, name := filepath.Join(string(dir), r.URL.Path), "", ""
	switch parts := filePath.FindStringSubmatch(r.URL.Path); {
	case r.URL.Path == "/" && r.Method == http.MethodPost:
		return os.MkdirAll(path, 0o700)
	case r.URL.Path == "/" && r.Method == http.MethodDelete:
		return os.RemoveAll(path)
	case r.URL.Path == "/config":
	case parts == nil:
		return fs.ErrNotExist
	case parts[2] == "":
		return list(w, path)
	default:
		if kind, name = parts[1], parts[2]; kind == "data" {
			path = filepath.Join(string(dir), kind, name[:2], name)
		}
	}
	switch r.Method {
	case http.MethodPost:
		if err := dir.checkSpace(kind); err != nil {
			return err
		}
		return dir.save(path, name, http.MaxBytesReader(w, r.Body, maxFile))
	case http.MethodDelete:
		return os.Remove(path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil {
		http.ServeContent(w, r, "", info.ModTime(), file)
	}
	return err
}

func list(w http.ResponseWriter, dir string) error {
	type file struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	files := []file{}
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && fileName.MatchString(entry.Name()) {
			var info fs.FileInfo
			if info, err = entry.Info(); err == nil {
				files = append(files, file{entry.Name(), info.Size()})
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", listType)
	return json.NewEncoder(w).Encode(files)
}

// checkSpace refuses data on a disk that is nearly full. Locks and indexes are needed to delete some.
func (dir repository) checkSpace(kind string) error {
	if kind != "data" {
		return nil
	}
	disk, err := diskspace.Measure(string(dir))
	if err == nil && disk.Free < min(maxReserve, disk.Size/10) {
		return errs.New(errs.Exhausted, "its disk has only %s free", amount.Bytes(disk.Free))
	}
	return nil
}

// save writes a file completely or not at all. Sum is the SHA-256 of its content; the one file without it is never replaced.
func (dir repository) save(path, sum string, content io.Reader) error {
	if _, err := os.Stat(path); err == nil && sum == "" {
		return fs.ErrExist
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	draft, err := os.OpenFile(filepath.Join(string(dir), "draft-"+rand.Text()), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name()) // fails if it was kept
	hash := sha256.New()
	_, err = io.Copy(io.MultiWriter(draft, hash), content)
	if err := errors.Join(err, draft.Sync(), draft.Close()); err != nil {
		return err
	}
	if sum != "" && sum != hex.EncodeToString(hash.Sum(nil)) {
		return errs.New(errs.Invalid, "the content does not have the hash in its name")
	}
	if err := os.Rename(draft.Name(), path); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
