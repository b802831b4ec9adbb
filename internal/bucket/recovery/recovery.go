// Package recovery reads and writes the recovery file, which has all that opens a cluster's bucket. It must not know
// what the bucket contains.
package recovery

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/errs"
	"waypoint/internal/atomicfile"
	"waypoint/internal/bucket"
	"waypoint/internal/statedir"
)

const (
	// DefaultName is the name of the file unless the user chooses another.
	DefaultName = statedir.RecoveryFile

	format  = 1
	maxSize = 1 << 20 // bytes
	about   = "This file opens and can delete all backups of a Waypoint cluster. Keep it secret and outside of the " +
		"cluster. To restore the cluster: waypoint machine init HOST... -restore=FILE"
)

// File is the content of a recovery file.
type File struct {
	Store   *backuppb.Store // has no key
	Secrets *bucketpb.Secrets
	// Folder is the cluster's folder when the file was written. Clusters that were restored since have later ones.
	Folder string
}

// document is the file's JSON, in which users can correct the endpoint and the store's key.
type document struct {
	About           string `json:"about"`
	Format          int    `json:"waypoint_recovery"`
	Endpoint        string `json:"endpoint"`
	Region          string `json:"region"`
	CA              string `json:"ca,omitempty"`
	Bucket          string `json:"bucket"`
	Path            string `json:"path"`
	Folder          string `json:"folder"`
	AccessKeyID     string `json:"access_key_id"`
	SecretAccessKey string `json:"secret_access_key"`
	Identity        string `json:"identity"`
}

// Read reads a recovery file. The error for a missing file wraps fs.ErrNotExist.
func Read(path string) (*File, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, errs.New(errs.Invalid, "read the recovery file: %w", err)
	}
	defer file.Close()
	var d document
	err = json.NewDecoder(io.LimitReader(file, maxSize)).Decode(&d)
	switch {
	case err != nil || d.Format < 1:
		return nil, errs.New(errs.Invalid, `%s is not a recovery file, as "waypoint backup setup" writes it`, path)
	case d.Format > format:
		return nil, errs.New(errs.Invalid, "the recovery file %s is from a newer release: upgrade this program", path)
	}
	f := &File{
		Store:   &backuppb.Store{Endpoint: d.Endpoint, Region: d.Region, Ca: d.CA, Bucket: d.Bucket, Path: d.Path},
		Secrets: &bucketpb.Secrets{AccessKeyId: d.AccessKeyID, SecretAccessKey: d.SecretAccessKey, Identity: d.Identity},
		Folder:  d.Folder,
	}
	if _, err := f.Client(); err != nil || d.Bucket == "" || d.Endpoint == "" {
		return nil, errs.New(errs.Invalid, "the recovery file %s is damaged: use another copy", path)
	}
	return f, nil
}

// Client returns a client that only reads the bucket.
func (f *File) Client() (*bucket.Client, error) { return bucket.New(f.Store, f.Secrets, "") }

// Create writes a new file that only its owner can read. It fails with fs.ErrExist if the path is taken.
func (f *File) Create(path string) error {
	text, err := json.MarshalIndent(document{
		About:           about,
		Format:          format,
		Endpoint:        f.Store.GetEndpoint(),
		Region:          f.Store.GetRegion(),
		CA:              f.Store.GetCa(),
		Bucket:          f.Store.GetBucket(),
		Path:            f.Store.GetPath(),
		Folder:          f.Folder,
		AccessKeyID:     f.Secrets.GetAccessKeyId(),
		SecretAccessKey: f.Secrets.GetSecretAccessKey(),
		Identity:        f.Secrets.GetIdentity(),
	}, "", "  ")
	if err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(append(text, '\n'))
	if err := cmp.Or(err, file.Sync(), file.Close()); err != nil {
		return errors.Join(err, os.Remove(path))
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// CheckPath returns an error unless Save can use a path for the cluster whose identity has this recipient. The
// recipient is empty if the cluster has no identity yet.
func CheckPath(path, recipient string) error {
	old, err := Read(path)
	isFree := errors.Is(err, fs.ErrNotExist)
	if !isFree && (err != nil || old.recipient() != recipient) {
		return errs.New(errs.AlreadyExists, "%s exists, and is not the recovery file of this cluster: "+
			"choose another name with -recovery-file", path)
	}
	probe, err := os.CreateTemp(filepath.Dir(path), ".waypoint-")
	if err != nil {
		return errs.New(errs.Invalid, "cannot write %s (%w): choose another place with -recovery-file",
			path, errors.Unwrap(err))
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}

// Save is Create, except that the path may have an earlier file of the same cluster. If that file differs, it gets
// another name, which Save returns: it may be the only way to the backups in another bucket.
func (f *File) Save(path string) (earlier string, err error) {
	if err := CheckPath(path, f.recipient()); err != nil {
		return "", err
	}
	old, err := Read(path)
	if err != nil {
		return "", f.Create(path)
	}
	if proto.Equal(old.Store, f.Store) && proto.Equal(old.Secrets, f.Secrets) && old.Folder == f.Folder {
		return "", nil
	}
	for n := 1; err == nil; n++ {
		earlier = fmt.Sprintf("%s.%d", path, n)
		_, err = os.Lstat(earlier)
	}
	if err := os.Rename(path, earlier); err != nil {
		return "", err
	}
	if err := f.Create(path); err != nil {
		return "", fmt.Errorf("%w (the earlier file is now %s)", err, earlier)
	}
	return earlier, nil
}

// recipient returns the public key of the identity, or "" if that is malformed.
func (f *File) recipient() string {
	client, err := f.Client()
	if err != nil {
		return ""
	}
	return client.Recipient()
}
