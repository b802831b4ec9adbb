package btrfs

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// The kernel takes the files of two snapshots for the same one if they have the same inode number, and were made in the same
// transaction (changed_inode in fs/btrfs/send.c). A clone and the live subvolume count on from the same number, and are
// written at the same time, so they can get such twins. The difference between two regular files or two directories is right
// all the same. For other twins it is wrong, so a volume notes their numbers, and sends no difference between them.

// twinsFile is in the directory of a volume. It has inode numbers of eight bytes each.
const twinsFile = "twins"

// birth is what never changes of an inode.
type birth struct {
	transaction uint64
	fileType    uint32 // as in the mode of stat
	device      uint64
	target      string // of a symbolic link
}

func (b birth) isTwinOf(other birth) bool {
	hasRightDifference := b.fileType == other.fileType && (b.fileType == syscall.S_IFREG || b.fileType == syscall.S_IFDIR)
	return b.transaction == other.transaction && b != other && !hasRightDifference
}

// birthOf returns the zero value if the subvolume at a path has no inode with a number.
func birthOf(path string, number uint64) (found birth, _ error) {
	err := eachBirth(path, number, number, 0, func(_ uint64, b birth) { found = b })
	return found, err
}

// noteTwins compares the inodes that a clone has got with those that the rest of its volume has got meanwhile.
func noteTwins(c Clone) error {
	clone, err := withDir(c.Path(), describe)
	if err != nil {
		return err
	}
	others, err := birthsSince(c.Volume, clone.createdIn)
	if err != nil || len(others) == 0 {
		return err
	}
	var twins []byte
	err = eachBirth(c.Path(), 0, math.MaxInt64, clone.createdIn, func(number uint64, own birth) {
		if slices.ContainsFunc(others[number], own.isTwinOf) {
			twins = binary.LittleEndian.AppendUint64(twins, number)
		}
	})
	if err != nil || len(twins) == 0 {
		return err
	}
	file, err := os.OpenFile(filepath.Join(c.Volume.Dir(), twinsFile), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(twins)
	return errors.Join(err, file.Sync(), file.Close())
}

// birthsSince returns the inodes that the live subvolume and the snapshots have got since a transaction, by their numbers.
func birthsSince(v *Volume, transaction uint64) (map[uint64][]birth, error) {
	births := map[uint64][]birth{}
	collect := func(path string) error {
		err := eachBirth(path, 0, math.MaxInt64, transaction, func(number uint64, b birth) {
			if !slices.Contains(births[number], b) {
				births[number] = append(births[number], b)
			}
		})
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}
	generation, err := v.Live()
	if err != nil {
		return nil, err
	}
	// The live subvolume goes first, because a file that is deleted from it can still be in a new snapshot.
	if err := collect(v.LivePath(generation)); err != nil {
		return nil, err
	}
	names, err := finishedIn(v.snapshots())
	for _, name := range names {
		err = errors.Join(err, collect(v.SnapshotPath(name)))
	}
	return births, err
}

// checkNoTwins fails with errs.Invalid if the kernel would send a wrong difference between two snapshots.
func checkNoTwins(v *Volume, name, parent string) error {
	twins, err := os.ReadFile(filepath.Join(v.Dir(), twinsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for ; len(twins) >= 8; twins = twins[8:] {
		number := binary.LittleEndian.Uint64(twins)
		own, ownErr := birthOf(v.SnapshotPath(name), number)
		other, otherErr := birthOf(v.SnapshotPath(parent), number)
		if err := cmp.Or(ownErr, otherErr); err != nil {
			return err
		}
		if own.isTwinOf(other) {
			return errNeedsAllFiles(fmt.Errorf("the inode %d is another file in each snapshot", number))
		}
	}
	return err
}
