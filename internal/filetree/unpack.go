package filetree

import (
	"archive/tar"
	"bufio"
	"cmp"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"waypoint/errs"
)

// openDir is a directory that is being filled.
type openDir struct {
	*os.File
	path   string
	header *tar.Header // has the attributes, mode and time that the directory gets at the end; nil to leave them
}

type unpacker struct {
	req        Request
	target     Dir
	setsOwners bool
	adopter    *adopter  // nil if the owners are kept
	root       *os.Root  // the target, so that the stream's links cannot lead to files beside it
	dirs       []openDir // from root to the directory of the last entry
	partPrefix string
	draft      string // the name of a small file until it is complete
	buffer     []byte
	unmeasured int             // bytes written since the last look at the free space
	sidecars   map[string]bool // the files of an archive whose names are those of sidecars
	stats      Stats
}

func (d Dir) unpack(tree *os.Root, req Request, in io.Reader) (Stats, error) {
	name, prefix := partsOf(req.Path, req.Single)
	u := &unpacker{
		req: req, target: d, setsOwners: os.Geteuid() == 0,
		partPrefix: prefix, draft: prefix + rand.Text(), buffer: make([]byte, bufferSize),
		sidecars: map[string]bool{},
	}
	if req.Adopt && u.setsOwners {
		present, err := os.OpenRoot(cmp.Or(d.Replaces, d.Path))
		if err != nil {
			return u.stats, err
		}
		defer present.Close()
		u.adopter = &adopter{present: present, top: name, agreed: map[Owner]bool{}, stats: &u.stats}
	}
	replacesUsed := u.adopter != nil && isInUse(u.adopter.present, name)
	u.req.KeepTop = req.KeepTop && (replacesUsed || isInUse(tree, name))
	if err := u.makeDirs(tree, name); err != nil {
		return u.stats, named(name, err)
	}
	var err error
	u.root, err = tree.OpenRoot(name)
	if err != nil {
		return u.stats, named(name, err)
	}
	defer u.root.Close()
	if req.Marker != "" {
		err = u.root.WriteFile(req.Marker, nil, 0o600)
	}
	if err == nil {
		err = u.readAll(in)
	}
	if err == nil {
		err = removeWithPrefix(u.root, prefix)
	}
	for len(u.dirs) > 0 {
		err = errors.Join(err, u.leave())
	}
	return u.stats, err
}

// isInUse reports whether a directory has files, or was given to somebody other than root.
func isInUse(tree *os.Root, name string) bool {
	dir, err := tree.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer dir.Close()
	info, err := dir.Stat()
	names, _ := dir.Readdirnames(1)
	return err != nil || len(names) > 0 || ownerOf(info) != Owner{} || info.Mode().Perm() != 0o755
}

// makeDirs creates missing directories. They get the owner of their parent, so that its app can write to them.
func (u *unpacker) makeDirs(root *os.Root, name string) error {
	if _, err := root.Stat(name); !errors.Is(err, fs.ErrNotExist) || name == "." {
		return err
	}
	if err := u.makeDirs(root, path.Dir(name)); err != nil {
		return err
	}
	parent, err := root.Stat(path.Dir(name))
	if err == nil {
		err = root.Mkdir(name, 0o755)
	}
	if err != nil || !u.setsOwners {
		return err
	}
	owner := ownerOf(parent)
	if u.req.Owner != nil {
		owner = *u.req.Owner
	}
	return root.Lchown(name, owner.UID, owner.GID)
}

// endless turns the end of a stream into an error, because package tar accepts an archive that stops between two files.
type endless struct{ io.Reader }

func (r endless) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		err = errs.New(errs.Invalid, "the input is not a complete, uncompressed tar stream")
	}
	return n, err
}

func (u *unpacker) readAll(in io.Reader) error {
	// The buffer takes a whole message, so that the next one travels while this one is unpacked.
	archive := tar.NewReader(endless{bufio.NewReaderSize(in, MaxMessage)})
	for {
		header, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, tar.ErrHeader):
			return errs.New(errs.Invalid, "the input is not a tar stream: decompress it first if it is compressed")
		case err != nil:
			return err
		}
		name, err := Clean(header.Name)
		if err := cmp.Or(err, checkLevels(header.Linkname)); err != nil {
			return err
		}
		err = u.add(name, header, archive)
		if errors.Is(err, errOpen) {
			return err // It names the file.
		}
		if err != nil {
			return named(header.Name, err)
		}
	}
}

func (u *unpacker) add(name string, header *tar.Header, content io.Reader) error {
	u.stats.Attributes += len(attributesIn(header))
	if u.req.Owner != nil {
		header.Uid, header.Gid = u.req.Owner.UID, u.req.Owner.GID
	}
	if u.req.NoSetID && header.Typeflag != tar.TypeDir {
		header.Mode &^= setIDBits
	}
	if u.req.Single {
		name = path.Base(u.req.Path)
		if header.Typeflag != tar.TypeReg && header.Typeflag != tar.TypeSymlink {
			return errs.New(errs.Conflict, "it is no longer a file")
		}
	}
	dir, err := u.enter(path.Dir(name))
	if err != nil {
		return err
	}
	if u.req.Mirror && header.PAXRecords[deleteRecord] != "" {
		if err := u.checkClosed(name, AllLevels); err != nil {
			return err
		}
		return u.root.RemoveAll(name)
	}
	if err := u.checkClosed(name, 0); err != nil {
		return err
	}
	if err := u.adopt(name, header); err != nil {
		return err
	}
	switch header.Typeflag {
	case tar.TypeDir:
		return u.addDir(name, header)
	case tar.TypeReg, tar.TypeGNUSparse, tar.TypeCont:
		u.stats.Files++
		if u.req.Archive {
			return u.addFromArchive(dir, name, header, content)
		}
		return u.addRegular(dir, name, header, content)
	case tar.TypeSymlink, tar.TypeLink:
		u.stats.Files++
		return u.addLink(dir, name, header)
	case tar.TypeChar, tar.TypeBlock, tar.TypeFifo:
		u.stats.Special++
	case tar.TypeXGlobalHeader:
	default:
		return errs.New(errs.Invalid, "its type %q in the tar stream is not supported", header.Typeflag)
	}
	return nil
}

// adopt lets the adopter change the header of a file, whose directory is the one that was entered last.
func (u *unpacker) adopt(name string, header *tar.Header) error {
	if u.adopter == nil || header.Typeflag == tar.TypeXGlobalHeader {
		return nil
	}
	parent, err := u.dirs[len(u.dirs)-1].Stat()
	if err == nil {
		u.adopter.adopt(name, header, ownerOf(parent))
	}
	return err
}

// checkClosed refuses to replace or delete the files that apps have open in a shared tree.
func (u *unpacker) checkClosed(name string, depth int) error {
	if !u.target.Shared {
		return nil
	}
	return u.target.checkClosed(u.root, name, depth)
}

// enter returns the descriptor of a directory, and finishes the directories that are not above it.
func (u *unpacker) enter(name string) (int, error) {
	if len(u.dirs) == 0 && name != "." {
		if _, err := u.enter("."); err != nil {
			return 0, err
		}
	}
	for len(u.dirs) > 0 {
		last := u.dirs[len(u.dirs)-1]
		if last.path == name {
			return int(last.Fd()), nil
		}
		if isWithin(name, last.path) {
			break
		}
		if err := u.leave(); err != nil {
			return 0, err
		}
	}
	if err := u.makeDirs(u.root, name); err != nil {
		return 0, err
	}
	file, err := u.root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return 0, err
	}
	u.dirs = append(u.dirs, openDir{File: file, path: name})
	return int(file.Fd()), nil
}

func (u *unpacker) leave() error {
	dir := u.dirs[len(u.dirs)-1]
	u.dirs = u.dirs[:len(u.dirs)-1]
	defer dir.Close()
	if dir.header == nil {
		return nil
	}
	err := errors.Join(u.setAttributes(dir.File, dir.header), setTime(int(dir.Fd()), ".", dir.header))
	return named(dir.path, errors.Join(err, dir.Chmod(dir.header.FileInfo().Mode())))
}

func (u *unpacker) addDir(name string, header *tar.Header) error {
	if name == "." && u.req.KeepTop {
		return nil
	}
	if info, err := u.root.Lstat(name); err == nil && !info.IsDir() {
		return errs.New(errs.Conflict, "a directory cannot replace a file or a link: remove that first")
	}
	if _, err := u.enter(name); err != nil {
		return err
	}
	dir := &u.dirs[len(u.dirs)-1]
	dir.header = header
	if err := u.setOwner(dir.File, header); err != nil {
		return err
	}
	return u.setMode(dir.File, header, 0o700) // Even a read-only directory must take its files.
}
