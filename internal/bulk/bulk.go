// Package bulk writes large files to a disk that the cluster's log may share.
package bulk

import (
	"os"

	"waypoint/errs"
	"waypoint/internal/diskspace"
)

// syncEvery is how many bytes are written between two syncs. With more unsynced bytes, a write to the cluster's log
// would have to wait for them.
const syncEvery = 8 << 20

// Writer syncs a file regularly while it is written.
type Writer struct {
	File *os.File
	// KeepFree is how many bytes stay free on the disk. Write fails with errs.Exhausted if there
	// are fewer.
	KeepFree int64

	dirty int // bytes written since the last sync
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	n, err := w.File.Write(p)
	w.dirty += n
	if err != nil || w.dirty < syncEvery {
		return n, err
	}
	w.dirty = 0
	if err := w.File.Sync(); err != nil {
		return n, err
	}
	return n, w.checkRoom()
}

func (w *Writer) checkRoom() error {
	if w.KeepFree == 0 {
		return nil
	}
	free, err := diskspace.Free(w.File.Name())
	if err == nil && free < w.KeepFree {
		return errs.New(errs.Exhausted, "the disk of %s has less than %d MiB left: free some space",
			w.File.Name(), w.KeepFree>>20)
	}
	return err
}
