// Package upload is the protocol by which folders travel: from a user's machine to a
// node, from there to another one, and to the runner of a job. Whoever receives a folder
// checks all of it, because whoever sends it may be hostile. The package must not know
// where folders are kept: that is for the packages below it.
package upload

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"unicode"

	"waypoint/api/uploadpb"
	"waypoint/errs"
)

// The limits of one folder.
const (
	MaxBytes    = 256 << 20 // the total size of the contents
	MaxFiles    = 50_000
	maxManifest = 16 << 20 // bytes
	maxPath     = 4096     // bytes of a path or of a link's target
)

// ID returns the ID of a folder: the SHA-256 of its manifest in hex.
func ID(files []*uploadpb.File) string {
	hash := sha256.New()
	for _, f := range files {
		fmt.Fprintf(hash, "%q %d %d %x %d %q\n",
			f.GetPath(), f.GetKind(), f.GetSize(), f.GetSha256(), f.GetModified(), f.GetTarget())
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// ValidID reports whether text can be the ID of a folder.
func ValidID(text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == sha256.Size && text == strings.ToLower(text)
}

// Size returns how many bytes of content the files have.
func Size(files []*uploadpb.File) (size int64) {
	for _, f := range files {
		size += int64(f.GetSize())
	}
	return size
}

// Check returns an error unless the manifest is one that can be written below any folder,
// and within the limits.
func Check(files []*uploadpb.File) error {
	if len(files) > MaxFiles {
		return errs.New(errs.Exhausted, "the folder has %d files and may have at most %d", len(files), MaxFiles)
	}
	var size uint64
	entries := make(map[string]bool, len(files))
	folders := map[string]bool{}
	for _, f := range files {
		if err := checkFile(f); err != nil {
			return err
		}
		size += f.GetSize() // each size is within the limit, so the sum does not overflow
		if size > MaxBytes {
			return errs.New(errs.Exhausted, "the folder has more than the %d MiB that can be sent", MaxBytes>>20)
		}
		if entries[f.GetPath()] {
			return errs.New(errs.Invalid, "the folder has %q twice", f.GetPath())
		}
		entries[f.GetPath()] = true
		for parent := path.Dir(f.GetPath()); parent != "." && !folders[parent]; parent = path.Dir(parent) {
			folders[parent] = true
		}
	}
	for _, f := range files {
		if folders[f.GetPath()] {
			return errs.New(errs.Invalid, "%q is a file or link, and also a folder with files", f.GetPath())
		}
	}
	return nil
}

func checkFile(f *uploadpb.File) error {
	if err := CheckPath(f.GetPath()); err != nil {
		return err
	}
	hasContent := f.GetKind() == uploadpb.Kind_KIND_FILE || f.GetKind() == uploadpb.Kind_KIND_PROGRAM
	switch {
	case uploadpb.Kind_name[int32(f.GetKind())] == "":
		return errs.New(errs.Invalid, "%q is of the unknown kind %d: upgrade the servers and runners",
			f.GetPath(), f.GetKind())
	case f.GetSize() > MaxBytes:
		return errs.New(errs.Exhausted, "%q is larger than the %d MiB that can be sent", f.GetPath(), MaxBytes>>20)
	case hasContent && len(f.GetSha256()) != sha256.Size, !hasContent && (f.GetSize() > 0 || len(f.GetSha256()) > 0):
		return errs.New(errs.Invalid, "the size or hash of %q is wrong", f.GetPath())
	case f.GetKind() == uploadpb.Kind_KIND_LINK:
		return checkTarget(f.GetPath(), f.GetTarget())
	case f.GetTarget() != "":
		return errs.New(errs.Invalid, "%q has a target and is no link", f.GetPath())
	}
	return nil
}

// CheckPath returns an error unless the path is clean, below the folder, and free of
// control characters.
func CheckPath(name string) error {
	badCharacter := strings.ContainsFunc(name, unicode.IsControl) || strings.Contains(name, `\`)
	if !fs.ValidPath(name) || name == "." || len(name) > maxPath || badCharacter {
		return errs.New(errs.Invalid, "the name %.200q cannot be sent: rename the file, or name it in .dockerignore",
			name)
	}
	return nil
}

// checkTarget refuses links that obviously leave the folder. Others can still do that by way
// of further links, which the receiver notices when the files are written.
func checkTarget(name, target string) error {
	within := path.Join(path.Dir(name), target)
	malformed := target == "" || len(target) > maxPath || strings.ContainsRune(target, 0)
	outside := path.IsAbs(target) || within == ".." || strings.HasPrefix(within, "../")
	if malformed || outside {
		return Leaves(name, target)
	}
	return nil
}

// Leaves is the error for a link that leads out of the folder.
func Leaves(name, target string) error {
	return errs.New(errs.Invalid,
		"the link %q leads out of the folder, to %.200q: replace it with the file, or name it in .dockerignore",
		name, target)
}
