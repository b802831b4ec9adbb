package files

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"waypoint/api/entrypointpb"
)

// maxKept is the size of the largest file that is copied to a volume, in bytes.
const maxKept = 16 << 20

// errChanged tells the user why a file does not have the content from the configuration.
var errChanged = errors.New("the app has changed the file, so it stays: " +
	"to get the configured content, remove the file or its copy in keep_files, and restart the app")

// keptFile is a configuration file that belongs to the app as soon as the app has changed it. It stays a regular file
// at its own path, because a link to a volume would not survive "sed -i", and would misdirect relative imports.
type keptFile struct {
	// lasting is the path in a volume that has the app's version. It is the file's own path if that is in a volume.
	lasting string
	// seen is the state of the file at the last check, and saved is the last state that has been dealt with.
	seen, saved fileState
	// checksum is that of the content that was last written or saved.
	checksum [sha256.Size]byte
}

// fileState tells versions of a file apart. It is zero for a missing file.
type fileState struct{ size, modified int64 }

func stateOf(path string) fileState {
	info, err := os.Lstat(path)
	if err != nil {
		return fileState{}
	}
	return fileState{size: info.Size(), modified: info.ModTime().UnixNano()}
}

// Keep makes the app's changes to the file at path last, in a copy at the path lasting. If both are the same, no copy
// is made.
func (s *Set) Keep(path, lasting string) {
	s.kept[filepath.Clean(path)] = &keptFile{lasting: filepath.Clean(lasting)}
}

// KeepsFiles reports whether Keep has been called, so that Save must be called regularly.
func (s *Set) KeepsFiles() bool { return len(s.kept) > 0 }

// putUnlessChanged is like put, but prefers the app's version of a kept file. It then returns errChanged.
func (s *Set) putUnlessChanged(path string, file *entrypointpb.ConfigFile) error {
	kept := s.kept[path]
	switch {
	case kept == nil:
		return s.put(path, file)
	case kept.lasting == path:
		return s.putInVolume(path, file)
	}
	if err := s.save(path, kept); err != nil {
		return fmt.Errorf("%w; the changes are not saved: %w", errChanged, err)
	}
	content, err := readKept(kept.lasting)
	if errors.Is(err, fs.ErrNotExist) {
		content = file.GetContent()
	} else if err != nil {
		return err
	}
	isChanged := content != file.GetContent()
	checksum := sha256.Sum256([]byte(content))
	if isChanged && checksum == kept.checksum {
		return errChanged // The file is there, and the app may have it open.
	}
	err = s.put(path, &entrypointpb.ConfigFile{Content: content, Mode: file.GetMode(), Owner: file.GetOwner()})
	if err != nil && !errors.Is(err, errOwner) {
		return err
	}
	s.written[path] = file
	kept.checksum = checksum
	if isChanged {
		return errChanged
	}
	return err
}

// putInVolume writes a file that lasts by itself, unless it differs from the checksum of what was last written there.
func (s *Set) putInVolume(path string, file *entrypointpb.ConfigFile) error {
	checksum := func(content string) string { return fmt.Sprintf("%x\n", sha256.Sum256([]byte(content))) }
	checksumPath := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".waypoint")
	written, _ := readKept(checksumPath) // Without a checksum, the file is at most that of the image.
	current, err := readKept(path)
	isOurs := err == nil && (checksum(current) == written || current == file.GetContent())
	if written != "" && !isOurs && !errors.Is(err, fs.ErrNotExist) {
		return errChanged
	}
	if err := s.put(path, file); err != nil {
		return err
	}
	return s.writeDurably(checksumPath, checksum(file.GetContent()), modeOf(file))
}

// Save copies the kept files that the app has changed to their volumes. While the app runs, a file must be the same in
// two calls, so that it is not copied in the middle of a write.
func (s *Set) Save(isRunning bool) (err error) {
	for path, kept := range s.kept {
		previous := kept.seen
		kept.seen = stateOf(resolveLink(path))
		if isRunning && (kept.seen != previous || kept.seen == kept.saved) {
			continue
		}
		if saveErr := s.save(path, kept); saveErr != nil {
			err = errors.Join(err, fmt.Errorf("save the changes to %s: %w", path, saveErr))
		} else {
			kept.saved = kept.seen
		}
	}
	return err
}

// save updates the copy of a file if the app has changed the file since it was written or saved. A file that is missing
// or as configured has no copy.
func (s *Set) save(path string, kept *keptFile) error {
	if s.written[path] == nil || kept.lasting == path {
		return nil
	}
	content, err := readKept(resolveLink(path))
	if errors.Is(err, fs.ErrNotExist) {
		content = s.written[path].GetContent()
	} else if err != nil {
		return err
	}
	checksum := sha256.Sum256([]byte(content))
	switch {
	case checksum == kept.checksum:
		return nil // The copy may be a newer one, from another container.
	case content == s.written[path].GetContent():
		err = remove(kept.lasting, 0)
	default:
		err = s.writeDurably(kept.lasting, content, defaultMode)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	kept.checksum = checksum
	return nil
}

// writeDurably replaces a file so that a power cut leaves either version.
func (s *Set) writeDurably(path, content string, mode fs.FileMode) error {
	dir, err := s.createDir(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.close()
	writeAndSync := func(file *os.File, data []byte) (int, error) {
		n, err := s.write(file, data)
		return n, errors.Join(err, file.Sync())
	}
	_, err = dir.replace(filepath.Base(path), []byte(content), mode, -1, -1, writeAndSync)
	return err
}

// readKept reads a regular file of at most maxKept bytes, without following a link that the app has made.
func readKept(path string) (string, error) {
	dir, err := openDir(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	defer dir.close()
	file, err := dir.openRegular(filepath.Base(path), 0)
	if err != nil {
		return "", err
	}
	defer file.Close()
	if info, err := file.Stat(); err == nil && info.Size() > maxKept {
		return "", fmt.Errorf("the file has more than %d MiB: mount a volume at its directory", maxKept>>20)
	}
	content, err := io.ReadAll(io.LimitReader(file, maxKept))
	return string(content), err
}
