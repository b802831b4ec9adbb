package entrypoint

import (
	"fmt"
	"io"
	"os"

	"waypoint/internal/filetree"
	"waypoint/internal/sendstream"
)

// replay applies the streams on standard input to a directory that restic has restored. It keeps one stream at a time in a
// file, and applies it only when the sender has verified it. See filetree.ReplayData for the messages.
func replay(dir string) error {
	options := sendstream.Options{TempDir: os.TempDir(), MayLackSockets: true}
	if err := os.MkdirAll(options.TempDir, 0o700); err != nil {
		return err
	}
	spool, err := os.CreateTemp(options.TempDir, "stream")
	if err != nil {
		return err
	}
	defer os.Remove(spool.Name())
	defer spool.Close()
	input := &filetree.Pipes{In: os.Stdin}
	for {
		message, err := input.Recv()
		switch {
		case err != nil:
		case len(message) > 0 && message[0] == filetree.ReplayData:
			_, err = spool.Write(message[1:])
		case string(message) == string(filetree.ReplayApply):
			err = applyAndClear(dir, spool, options)
		case string(message) == string(filetree.ReplayEnd):
			return filetree.Dir{Path: dir}.Sync()
		default:
			err = fmt.Errorf("the message %.8q is unknown", message)
		}
		if err != nil {
			return err
		}
	}
}

func applyAndClear(dir string, spool *os.File, options sendstream.Options) error {
	if err := sendstream.Apply(dir, spool, options); err != nil {
		return err
	}
	if _, err := spool.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return spool.Truncate(0)
}
