package filetree

import (
	"archive/tar"
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"
	"syscall"

	"waypoint/errs"
)

const (
	bufferSize     = 256 << 10
	permissionBits = 0o7777
)

type inode struct{ device, number uint64 }

type packer struct {
	req     Request
	archive *tar.Writer
	target  surveyReader
	linked  map[inode]string // the first path of each file that has several
	deleted string           // the last path that the target was told to delete
	buffer  []byte
	stats   Stats
}

// pack writes the files that a survey lacks.
func pack(top source, req Request, survey io.Reader, out io.Writer) (Stats, error) {
	buffered := bufio.NewWriterSize(out, bufferSize)
	p := &packer{
		req:     req,
		archive: tar.NewWriter(buffered),
		target:  surveyReader{lines: bufio.NewScanner(survey), parts: map[string]int64{}},
		linked:  map[inode]string{},
		buffer:  make([]byte, bufferSize),
	}
	if err := p.target.advance(); err != nil {
		return p.stats, err
	}
	if err := top.walk(AllLevels, p.add); err != nil {
		return p.stats, err
	}
	if _, err := p.target.seek("", p.addDeletion); err != nil {
		return p.stats, err
	}
	if err := p.archive.Close(); err != nil {
		return p.stats, err
	}
	return p.stats, buffered.Flush()
}

func (p *packer) addDeletion(name string) error {
	if !p.req.Mirror || isWithin(name, p.deleted) {
		return nil
	}
	p.deleted = name
	return p.archive.WriteHeader(&tar.Header{Name: name, PAXRecords: map[string]string{deleteRecord: "1"}})
}

func (p *packer) add(f found) error {
	if strings.HasPrefix(f.name, partPrefix) {
		return nil
	}
	if f.Mode.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
		p.stats.Special++
		return nil
	}
	present, err := p.target.seek(f.Path, p.addDeletion)
	if err == nil && present != nil && present.Mode.IsDir() != f.Mode.IsDir() {
		err = p.addDeletion(f.Path)
	}
	if err != nil {
		return err
	}
	if p.req.Owner != nil {
		f.UID, f.GID = p.req.Owner.UID, p.req.Owner.GID
	}
	if p.req.NoSetID && !f.Mode.IsDir() {
		f.Mode &^= fs.ModeSetuid | fs.ModeSetgid // The target has the file without them.
	}
	stat := f.info.Sys().(*syscall.Stat_t)
	id := inode{uint64(stat.Dev), stat.Ino}
	header := &tar.Header{
		Name: f.Path, Mode: int64(stat.Mode & permissionBits), Uid: f.UID, Gid: f.GID, ModTime: f.ModTime,
		Format: tar.FormatPAX, // The other formats round times.
	}
	if f.Mode.IsDir() {
		header.Typeflag, header.Name = tar.TypeDir, f.Path+"/"
		all, err := f.attributes()
		if err != nil {
			return named(f.Path, err)
		}
		header.PAXRecords = all.records()
		p.stats.Attributes += len(all)
		return p.archive.WriteHeader(header)
	}
	if f.Path == "." {
		header.Name = path.Base(f.name)
	}
	switch {
	case f.Link != "":
		header.Typeflag, header.Linkname = tar.TypeSymlink, f.Link
	case stat.Nlink > 1 && p.linked[id] != "":
		header.Typeflag, header.Linkname = tar.TypeLink, p.linked[id]
	default:
		err := p.addRegular(f, header, present)
		if err == nil && stat.Nlink > 1 {
			p.linked[id] = f.Path
		}
		return err
	}
	p.stats.Files++
	return p.archive.WriteHeader(header)
}

func (p *packer) addRegular(f found, header *tar.Header, present *Entry) error {
	isUnchanged := present.isCopyOf(f.Entry) && f.hasDigest(present.Link, p.req)
	if isUnchanged {
		p.stats.Unchanged++
		return nil
	}
	file, info, err := f.open()
	if err != nil {
		return err
	}
	defer file.Close()
	all, err := readAttributes(file)
	if err != nil {
		return named(header.Name, err)
	}
	header.PAXRecords = all.records()
	p.stats.Attributes += len(all)
	header.Size, header.ModTime = info.Size(), info.ModTime() // An app may just have replaced the file.
	offset := p.target.parts[partKey(f.Path, header.Size, header.ModTime)]
	offset = min(max(offset, 0), header.Size)
	if offset > 0 {
		header.Size -= offset
		header.PAXRecords[offsetRecord] = strconv.FormatInt(offset, 10)
	}
	if err := p.archive.WriteHeader(header); err != nil {
		return err
	}
	n, err := io.CopyBuffer(p.archive, io.NewSectionReader(file, offset, header.Size), p.buffer)
	if err == nil && n < header.Size {
		return errs.New(errs.Conflict, "%q has become shorter while it was read: repeat the command", header.Name)
	}
	p.stats.Files++
	p.stats.Bytes += n
	return err
}

// open opens a regular file. It does not wait if an app has put a pipe in the file's place.
func (f found) open() (*os.File, fs.FileInfo, error) {
	file, err := f.dir.OpenFile(f.name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, named(path.Join(path.Dir(f.Path), f.name), err)
	}
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		file.Close()
		return nil, nil, errs.New(errs.Invalid, "%q is not a regular file", f.name)
	}
	return file, info, nil
}

func (f found) copyContent(w io.Writer, limit int64) error {
	file, info, err := f.open()
	if err != nil {
		return err
	}
	defer file.Close()
	size := info.Size()
	if limit > 0 {
		size = min(size, limit)
	}
	_, err = io.CopyN(w, file, size)
	return err
}

// dropSetID copies a tar stream, without the setuid and setgid bits and the capabilities of its files.
func dropSetID(in io.Reader, to *tar.Writer) error {
	from := tar.NewReader(in)
	buffer := make([]byte, bufferSize)
	for {
		header, err := from.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if header.Typeflag != tar.TypeDir {
			header.Mode &^= setIDBits
		}
		delete(header.PAXRecords, attributeRecord+capabilityAttribute)
		//lint:ignore SA1019 The reader fills this field too, and the writer would bring the capabilities back from it.
		header.Xattrs = nil
		header.Format = tar.FormatPAX
		if err := to.WriteHeader(header); err != nil {
			return err
		}
		if _, err := io.CopyBuffer(to, from, buffer); err != nil {
			return err
		}
	}
	_, err := io.Copy(io.Discard, in) // The source may fail after its last file.
	return err
}
