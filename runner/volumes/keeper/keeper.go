// Package keeper keeps the backups of other machines' volumes on a runner's disk, and connects restic with such a
// keeper through the nodes of the cluster. A keeper is a server for restic's REST protocol. It opens no port, gets
// only encrypted files, and stores them so that "restic --repo FOLDER" can read them without it.
//
// It must not know jobs, nor when backups are made.
//
// A backup to other machines passes through agent/leader/backups.Scheduler.Run, runner/volumes.Job.Backup, Remote.Use,
// rpc/volume.Service.Connect, Serve and fsm.volumeReport, in this order.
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
	maxFile = 1 << 30 // the largest file that is accepted, in bytes; restic's largest files have 128 MiB
	// maxReserve is the space that backups leave free for the machine's own apps. On a small disk they leave a tenth.
	maxReserve    = 2 << 30
	maxFolderName = 255
	listType      = "application/vnd.x.restic.rest.v2"
)

var (
	folderName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]*$`)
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

// serve answers a request. The paths are "/" for the whole repository, "/config", "/KIND/" for a list of files, and
// "/KIND/HASH" for a file.
func (dir repository) serve(w http.ResponseWriter, r *http.Request) error {
	path := filepath.Join(string(dir), r.URL.Path)
	switch {
	case r.URL.Path == "/" && r.Method == http.MethodPost:
		return os.MkdirAll(path, 0o700)
	case r.URL.Path == "/" && r.Method == http.MethodDelete:
		return os.RemoveAll(path)
	case r.URL.Path == "/config":
		return dir.serveFile(w, r, path, "", "")
	}
	parts := filePath.FindStringSubmatch(r.URL.Path)
	if parts == nil {
		return fs.ErrNotExist
	}
	kind, hash := parts[1], parts[2]
	if hash == "" {
		return serveList(w, path)
	}
	if kind == "data" {
		// On a disk, restic spreads its data over subfolders.
		path = filepath.Join(string(dir), kind, hash[:2], hash)
	}
	return dir.serveFile(w, r, path, kind, hash)
}

// serveFile stores, deletes or sends one file. Kind and hash are empty for the repository's configuration.
func (dir repository) serveFile(w http.ResponseWriter, r *http.Request, path, kind, hash string) error {
	switch r.Method {
	case http.MethodPost:
		if err := dir.checkSpace(kind); err != nil {
			return err
		}
		return dir.save(path, hash, http.MaxBytesReader(w, r.Body, maxFile))
	case http.MethodDelete:
		return os.Remove(path)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	http.ServeContent(w, r, "", info.ModTime(), file)
	return nil
}

// serveList sends the names and sizes of the files in a folder and its subfolders.
func serveList(w http.ResponseWriter, dir string) error {
	type file struct {
		Name string `json:"name"`
		Size int64  `json:"size"`
	}
	files := []file{}
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && fileName.MatchString(entry.Name()) {
			var info fs.FileInfo
			info, err = entry.Info()
			if err == nil {
				files = append(files, file{Name: entry.Name(), Size: info.Size()})
			}
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // The folder has no files yet, or a file has just been deleted.
		}
		return err
	})
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", listType)
	return json.NewEncoder(w).Encode(files)
}

// checkSpace refuses data on a disk that is nearly full. Files of other kinds are accepted, because restic has to write
// locks and indexes in order to delete data.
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

// save writes a file completely or not at all. Sum is the SHA-256 of the content. It is empty only for the repository's
// configuration, which is never replaced.
func (dir repository) save(path, sum string, content io.Reader) error {
	if _, err := os.Stat(path); err == nil && sum == "" {
		return fs.ErrExist
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	draftPath := filepath.Join(string(dir), "draft-"+rand.Text())
	draft, err := os.OpenFile(draftPath, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(draftPath) // This fails once the draft has been renamed.
	hash := sha256.New()
	_, err = io.Copy(io.MultiWriter(draft, hash), content)
	if err := errors.Join(err, draft.Sync(), draft.Close()); err != nil {
		return err
	}
	if sum != "" && sum != hex.EncodeToString(hash.Sum(nil)) {
		return errs.New(errs.Invalid, "the content does not have the hash in its name")
	}
	if err := os.Rename(draftPath, path); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(parent.Sync(), parent.Close())
}
