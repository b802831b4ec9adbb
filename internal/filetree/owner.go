package filetree

import (
	"archive/tar"
	"fmt"
	"io/fs"
	"os"
	"path"
)

// setIDBits are the setuid and setgid bits in the mode of a tar header.
const setIDBits = 0o6000

// adopter chooses the owners of files from another computer, whose numbers may mean nothing to the target's apps.
//
//   - What replaces a file or a directory gets its owner.
//   - What is new gets the owner of its directory, unless the source has that owner for a directory in the same place.
//     Then both sides use the same numbers, as they do when a tree is moved in, or when such a move continues.
//   - Root's files say nothing about the apps, so the source's owner stays in their place.
type adopter struct {
	present *os.Root // the tree with the files that the apps use
	top     string   // the directory in it at which the stream's names begin
	agreed  map[Owner]bool
	stats   *Stats
}

// adopt changes the owner and the mode in the header of a file. The parent is the owner of its directory.
func (a *adopter) adopt(name string, header *tar.Header, parent Owner) {
	source, isDir := Owner{header.Uid, header.Gid}, header.Typeflag == tar.TypeDir
	var owner Owner
	if !a.agreed[parent] {
		owner = parent
	}
	present, err := a.present.Lstat(path.Join(a.top, name))
	if err == nil && present.Mode().Type() == header.FileInfo().Mode().Type() {
		if ownerOf(present) != (Owner{}) {
			owner = ownerOf(present)
		}
		// An app may write as a member of the group or as anybody, and may have its files below a directory of root.
		isPassage := isDir && name != "." && ownerOf(present) == Owner{}
		if ownerOf(present) != source && (isPassage || present.Mode()&0o022 != 0) {
			header.Mode |= sharingBits(present.Mode())
		}
	}
	if isDir && (owner == source || owner == Owner{}) {
		a.agreed[source] = true
	}
	if owner == (Owner{}) {
		return
	}
	if !isDir {
		a.stats.Adopted++
	}
	if owner != source {
		a.stats.NewOwner = fmt.Sprintf("%d:%d", owner.UID, owner.GID)
		header.Uid, header.Gid = owner.UID, owner.GID
	}
	if owner != source && !isDir {
		header.Mode &^= setIDBits // They would grant another user's rights.
	}
}

// sharingBits returns the bits of a mode that let several users share a file or a directory, as in a tar header.
func sharingBits(mode fs.FileMode) int64 {
	bits := int64(mode.Perm())
	if mode.IsDir() && mode&fs.ModeSticky != 0 {
		bits |= 0o1000
	}
	if mode.IsDir() && mode&fs.ModeSetgid != 0 {
		bits |= 0o2000
	}
	return bits
}
