package docker

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"waypoint/internal/subprocess"
)

// senderConfig confines the reading rsync to the source. An app that runs meanwhile could otherwise replace a
// directory with a symbolic link, and get any file of the machine copied into its volume.
const senderConfig = `
reverse lookup = no
log file = /dev/null
[source]
path = %MIRROR_SOURCE%
use chroot = yes
munge symlinks = no
numeric ids = yes
uid = 0
gid = 0
`

const (
	// exitVanished is the exit code of rsync if files were deleted while it ran, and all others are copied.
	exitVanished = 24
	// clockMargin is how far the cluster's time may be ahead of the times of files.
	clockMargin = time.Minute
)

// mirror makes the directory target equal to source, which may change meanwhile. The result is exact if source does not
// change during the call. The first call for a target is not before begun.
func mirror(ctx context.Context, source, target string, begun time.Time) error {
	// Size and time do not show all changes: a write through mmap sets the time only if its page was clean. So all pages
	// are made clean now, and the files that have changed since before the first call are always copied again.
	if err := syncFileSystem(ctx, source); err != nil {
		return err
	}
	if err := outdate(ctx, target, begun.Add(-clockMargin)); err != nil {
		return err
	}
	configDir, err := os.MkdirTemp("", "waypoint-rsync")
	if err != nil {
		return err
	}
	defer os.RemoveAll(configDir)
	config := filepath.Join(configDir, "rsyncd.conf")
	if err := os.WriteFile(config, []byte(senderConfig), 0o600); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "rsync", "--archive", "--hard-links", "--acls", "--xattrs", "--sparse",
		"--numeric-ids", "--delete", "--force", "--whole-file", "--modify-window=-1",
		`--rsh=sh -c 'exec rsync --server --daemon --config="$MIRROR_CONFIG" .'`, "localhost::source/", target+"/")
	cmd.Env = subprocess.Environ(map[string]string{"MIRROR_SOURCE": source, "MIRROR_CONFIG": config})
	// On an interrupt, rsync ends its other processes and removes its temporary files.
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 5 * time.Second
	var complaint firstBytes
	cmd.Stderr = &complaint
	err = cmd.Run()
	switch {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New(`the program rsync is missing: install the package "rsync"`)
	case err == nil || cmd.ProcessState.ExitCode() == exitVanished:
		return nil
	}
	firstLine, _, _ := strings.Cut(string(complaint), "\n")
	return fmt.Errorf("rsync: %w: %s", err, strings.ToValidUTF8(firstLine, ""))
}

// outdate makes rsync copy those files of a directory again that were modified since a time.
func outdate(ctx context.Context, dir string, since time.Time) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return errors.Join(err, ctx.Err())
		}
		info, err := entry.Info()
		if err != nil || info.ModTime().Before(since) {
			return err
		}
		return os.Chtimes(path, time.Time{}, time.Unix(1, 0))
	})
}

// firstBytes keeps the start of what is written to it. A program may complain once for each of a million files.
type firstBytes []byte

func (b *firstBytes) Write(p []byte) (int, error) {
	const limit = 512
	*b = append(*b, p[:min(len(p), limit-len(*b))]...)
	return len(p), nil
}
