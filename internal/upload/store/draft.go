package store

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protodelim"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/bulk"
	"waypoint/internal/upload"
)

// maxSources is how many earlier folders are searched for the contents of a new one.
const maxSources = 8

// Draft is a folder that is being received.
type Draft struct {
	// Missing are the indexes of the files whose contents must be sent. The content of any other file is on the
	// disk already, or equals the content of a missing file.
	Missing []uint32

	store   *Store
	files   []*uploadpb.File
	known   map[string]part // contents that are on the disk, by hash
	sources []*Archive
	release func()
}

// part is where a content begins.
type part struct {
	file   *os.File
	offset int64
}

// Receive begins to receive a folder with a checked manifest. The caller closes the draft.
func (s *Store) Receive(files []*uploadpb.File) (*Draft, error) {
	release, err := s.reserve(upload.Size(files))
	if err != nil {
		return nil, err
	}
	d := &Draft{store: s, files: files, known: map[string]part{}, release: release}
	wanted := map[string]bool{}
	for _, f := range files {
		if f.GetSize() > 0 {
			wanted[string(f.GetSha256())] = true
		}
	}
	if err := d.find(wanted); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	for i, f := range files {
		if hash := string(f.GetSha256()); wanted[hash] {
			d.Missing = append(d.Missing, uint32(i))
			delete(wanted, hash)
		}
	}
	return d, nil
}

// find looks for contents in earlier folders, and removes what it finds from wanted.
func (d *Draft) find(wanted map[string]bool) error {
	all, err := d.store.folders()
	if err != nil {
		return errs.New(errs.Internal, "read the directory of uploads: %w", err)
	}
	for _, stored := range all[:min(len(all), maxSources)] {
		if len(wanted) == 0 {
			return nil
		}
		archive, err := openArchive(filepath.Join(d.store.cfg.Dir, stored.id))
		if err != nil {
			d.store.discard(stored.id, err)
			continue
		}
		d.sources = append(d.sources, archive)
		for i, f := range archive.Files {
			if hash := string(f.GetSha256()); wanted[hash] {
				d.known[hash] = part{archive.file, archive.start + archive.offsets[i]}
				delete(wanted, hash)
			}
		}
		archive.Files, archive.offsets = nil, nil // only its contents are needed, and there may be many
	}
	return nil
}

// discard deletes a damaged folder.
func (s *Store) discard(id string, why error) {
	s.cfg.Logger.Error("deleting a damaged upload", "id", id, "error", why)
	if err := os.Remove(filepath.Join(s.cfg.Dir, id)); err != nil {
		s.cfg.Logger.Error("cannot delete a damaged upload", "id", id, "error", err)
	}
}

// Complete receives the missing contents, one after the other, and returns the folder's ID.
func (d *Draft) Complete(contents io.Reader) (id string, err error) {
	file, err := os.CreateTemp(d.store.cfg.Dir, temporary) // mode 0600
	if err != nil {
		return "", errs.New(errs.Internal, "store an upload: %w", err)
	}
	err = errors.Join(d.write(file, contents), file.Sync(), file.Close())
	if err == nil {
		id = upload.ID(d.files)
		err = os.Rename(file.Name(), filepath.Join(d.store.cfg.Dir, id))
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(file.Name()))
	}
	return id, nil
}

func (d *Draft) write(file *os.File, contents io.Reader) error {
	if _, err := protodelim.MarshalTo(file, &uploadpb.Manifest{Files: d.files}); err != nil {
		return errs.New(errs.Internal, "store an upload: %w", err)
	}
	at, err := file.Seek(0, io.SeekCurrent)
	if err != nil {
		return errs.New(errs.Internal, "store an upload: %w", err)
	}
	to := &bulk.Writer{File: file}
	for _, f := range d.files {
		hash := string(f.GetSha256())
		size := int64(f.GetSize())
		if hash == "" {
			continue // a link or an empty folder
		}
		if known, ok := d.known[hash]; ok {
			err = d.copy(to, known, f)
		} else {
			err = upload.Copy(to, contents, f)
		}
		if err != nil {
			return err
		}
		if size > 0 {
			d.known[hash] = part{file, at}
		}
		at += size
	}
	return nil
}

// copy copies a content from the disk. If it is damaged there, its folder is deleted, so that
// the next try works.
func (d *Draft) copy(to io.Writer, from part, f *uploadpb.File) error {
	err := upload.Copy(to, io.NewSectionReader(from.file, from.offset, int64(f.GetSize())), f)
	if errs.Is(err, errs.Conflict) {
		d.store.discard(filepath.Base(from.file.Name()), err)
		return errs.New(errs.Unavailable, "the node's copy of %s is damaged: try again", f.GetPath())
	}
	return err
}

// Close ends the draft.
func (d *Draft) Close() error {
	d.release()
	var err error
	for _, archive := range d.sources {
		err = errors.Join(err, archive.Close())
	}
	return err
}
