package copytree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"syscall"
)

// Compare returns an error that names the first file in which two directories differ: in its type, mode, owner, content
// or target. It ignores sockets, which backups omit, and the two directories' own mode and owner.
func Compare(one, other string) error {
	a, err := os.OpenRoot(one)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := os.OpenRoot(other)
	if err != nil {
		return err
	}
	defer b.Close()
	const blockSize = 256 << 10
	return comparison{a, b, make([]byte, blockSize), make([]byte, blockSize)}.dir(".")
}

type comparison struct {
	a, b           *os.Root
	blockA, blockB []byte
}

func differs(name, how string) error { return fmt.Errorf("the file %q differs: %s", name, how) }

func (c comparison) dir(name string) error {
	inA, errA := namesWithoutSockets(c.a, name)
	inB, errB := namesWithoutSockets(c.b, name)
	if err := errors.Join(errA, errB); err != nil {
		return err
	}
	for _, child := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(inA, inB)))) {
		if err := c.file(path.Join(name, child)); err != nil {
			return err
		}
	}
	return nil
}

func namesWithoutSockets(root *os.Root, name string) (names []string, _ error) {
	dir, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries, err := dir.ReadDir(0)
	for _, entry := range entries {
		if entry.Type() != fs.ModeSocket {
			names = append(names, entry.Name())
		}
	}
	return names, err
}

func (c comparison) file(name string) error {
	a, errA := c.a.Lstat(name)
	b, errB := c.b.Lstat(name)
	switch err := errors.Join(errA, errB); {
	case errors.Is(err, fs.ErrNotExist):
		return differs(name, "only one side has it")
	case err != nil:
		return err
	case a.Mode() != b.Mode():
		return differs(name, fmt.Sprintf("its mode is %s and %s", a.Mode(), b.Mode()))
	case !hasSameOwner(a, b):
		return differs(name, "it has another owner")
	case a.IsDir():
		return c.dir(name)
	case a.Mode().IsRegular():
		return c.content(name)
	case a.Mode().Type() != fs.ModeSymlink:
		return nil
	}
	targetA, errA := c.a.Readlink(name)
	targetB, errB := c.b.Readlink(name)
	if err := errors.Join(errA, errB); err != nil || targetA == targetB {
		return err
	}
	return differs(name, "it has another target")
}

func (c comparison) content(name string) error {
	a, err := c.a.Open(name)
	if err != nil {
		return err
	}
	defer a.Close()
	b, err := c.b.Open(name)
	if err != nil {
		return err
	}
	defer b.Close()
	for offset := int64(0); ; offset += int64(len(c.blockA)) {
		readA, errA := a.ReadAt(c.blockA, offset)
		readB, errB := b.ReadAt(c.blockB, offset)
		for _, err := range []error{errA, errB} {
			if err != nil && err != io.EOF {
				return err
			}
		}
		if !bytes.Equal(c.blockA[:readA], c.blockB[:readB]) {
			return differs(name, "it has other content")
		}
		if readA < len(c.blockA) {
			return nil
		}
	}
}

func hasSameOwner(a, b fs.FileInfo) bool {
	one, other := a.Sys().(*syscall.Stat_t), b.Sys().(*syscall.Stat_t)
	return one.Uid == other.Uid && one.Gid == other.Gid
}
