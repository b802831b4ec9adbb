package sendstream

import (
	"bufio"
	"errors"
	"fmt"
	"io"
)

// Options says how Apply treats a directory.
type Options struct {
	// TempDir takes what must be saved aside. It is outside of the directory.
	TempDir string
	// MayLackSockets says that the directory was restored by a tool that omits sockets, such as restic. Commands that
	// delete, rename, link or change the metadata of a missing file are then skipped.
	MayLackSockets bool
}

// Apply applies one whole stream, from its first byte, to a directory that has the files of the stream's parent, or
// that is empty if the stream has none. It needs Linux, /proc, and the right to give files their owners. It syncs
// nothing, and nothing else may change the directory meanwhile. It follows no symbolic link below the directory, and
// opens only regular files.
//
// Apply checks all of the stream before it changes anything, and then fails with errs.Invalid if the stream is damaged,
// or with io.ErrUnexpectedEOF if it is cut off. After any other error, the directory can have a part of the changes.
func Apply(dir string, stream io.ReadSeeker, o Options) error {
	var checker Checker
	var clonesFromParent bool
	err := readWhole(stream, func(c Command) error {
		clonesFromParent = clonesFromParent || checker.isCloneFromParent(c)
		return checker.Check(c)
	})
	if err != nil {
		return err
	}
	a, err := newApplier(dir, &checker, o)
	if err != nil {
		return err
	}
	if clonesFromParent {
		err = readWhole(stream, withPath(a.save))
	}
	if err == nil {
		err = readWhole(stream, withPath(a.apply))
	}
	return errors.Join(err, a.close())
}

// withPath adds a command's path to the errors of visit.
func withPath(visit func(Command) error) func(Command) error {
	return func(c Command) error {
		if err := visit(c); err != nil {
			return fmt.Errorf("change %.200q: %w", c.Text(AttrPath), err)
		}
		return nil
	}
}

// readWhole is like Read, but begins at the first byte, and allows nothing after the last command.
func readWhole(stream io.ReadSeeker, visit func(Command) error) error {
	if _, err := stream.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("read the stream: %w", err)
	}
	buffered := bufio.NewReader(stream) // Read adds no buffer of its own to this one.
	if err := Read(buffered, visit); err != nil {
		return err
	}
	if _, err := buffered.Peek(1); err == nil {
		return errDamaged("it goes on after its end")
	}
	return nil
}
