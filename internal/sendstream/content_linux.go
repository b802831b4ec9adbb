package sendstream

import (
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// blockSize is the unit in which files can share data, on most machines.
	blockSize = 4096
	// copySize bounds the memory that a copy of data takes.
	copySize = 256 << 10
)

func (a *applier) changeContent(c Command) error {
	if err := a.openFile(c.Text(AttrPath)); err != nil {
		return err
	}
	offset, size := int64(c.Number(AttrOffset)), int64(c.Number(AttrSize))
	switch c.Kind {
	case CmdWrite:
		_, err := a.file.WriteAt(c.Get(AttrData), offset)
		return err
	case CmdFallocate:
		return makeHole(a.file, offset, size)
	case CmdTruncate:
		return a.file.Truncate(size)
	}
	if !a.checker.isCloneFromParent(c) {
		return a.cloneFromTree(c, a.file, offset)
	}
	from, size := a.useOffset, int64(c.Number(AttrCloneSize))
	a.useOffset += wholeBlocks(size)
	return cloneRange(a.file, offset, a.saved, from, size)
}

func (a *applier) openFile(path string) (err error) {
	if a.file != nil && a.filePath == path {
		return nil
	}
	if err := a.closeFile(); err != nil {
		return err
	}
	a.filePath = path
	a.file, err = a.top.open(path, unix.O_WRONLY)
	return err
}

func (a *applier) closeFile() error {
	file := a.file
	a.file = nil
	if file == nil {
		return nil
	}
	return file.Close()
}

// save keeps the range that a command clones from the parent, since earlier commands can change, move or delete its file.
func (a *applier) save(c Command) (err error) {
	if !a.checker.isCloneFromParent(c) {
		return nil
	}
	if a.saved == nil {
		a.saved, err = os.CreateTemp(a.options.TempDir, ".clones-")
		if err != nil {
			return err
		}
		if err := os.Remove(a.saved.Name()); err != nil {
			return err
		}
	}
	offset := a.saveOffset
	a.saveOffset += wholeBlocks(int64(c.Number(AttrCloneSize)))
	return a.cloneFromTree(c, a.saved, offset)
}

func wholeBlocks(size int64) int64 { return (size + blockSize - 1) / blockSize * blockSize }

// cloneFromTree gives a file the range that a command clones, as the directory has it now.
func (a *applier) cloneFromTree(c Command, to *os.File, offset int64) error {
	source, err := a.top.open(c.Text(AttrClonePath), unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	from, size := int64(c.Number(AttrCloneOffset)), int64(c.Number(AttrCloneSize))
	if size > info.Size()-from {
		return fmt.Errorf("%.200q lacks the range to clone", source.Name())
	}
	return cloneRange(to, offset, source, from, size)
}

// cloneRange lets two files share a range, as far as their file system can, and copies the rest.
func cloneRange(to *os.File, offset int64, source *os.File, from, size int64) error {
	share := func(size int64) bool {
		args := unix.FileCloneRange{Src_fd: int64(source.Fd()), Src_offset: uint64(from), Src_length: uint64(size), Dest_offset: uint64(offset)}
		// To the kernel, the size 0 means the whole file.
		return size > 0 && unix.IoctlFileCloneRange(int(to.Fd()), &args) == nil
	}
	if share(size) {
		return nil
	}
	// A part of a block can be shared only at the end of both files.
	shared := size / blockSize * blockSize
	if shared == size || !share(shared) {
		shared = 0
	}
	rest := io.NewSectionReader(source, from+shared, size-shared)
	_, err := io.CopyBuffer(io.NewOffsetWriter(to, offset+shared), rest, make([]byte, min(rest.Size()+1, copySize)))
	return err
}

// makeHole makes a part of a file read as zeros, and leaves the file's size as it is.
func makeHole(file *os.File, offset, size int64) error {
	err := unix.Fallocate(int(file.Fd()), punchHole, offset, size)
	if !errors.Is(err, unix.EOPNOTSUPP) {
		return os.NewSyscallError("fallocate", err)
	}
	info, err := file.Stat()
	if err != nil {
		return err
	}
	end := offset + min(size, info.Size()-offset)
	zeros := make([]byte, copySize)
	for ; offset < end; offset += copySize {
		if _, err := file.WriteAt(zeros[:min(end-offset, copySize)], offset); err != nil {
			return err
		}
	}
	return nil
}
