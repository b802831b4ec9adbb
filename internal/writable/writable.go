// Package writable lists the files in the writable layer of a container, from the upper directory of its overlay. Docker's
// own list compares every file of the image, and meanwhile keeps the container from being paused.
//
// Only root can read that directory, so the machine service lists it for the runner. The package must not know what the
// files are for.
package writable

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"time"
)

const (
	// maxFiles bounds a list. Files near the root come first, and maxInDirectory keeps one directory from filling the list.
	maxFiles, maxInDirectory = 100_000, 10_000
)

// rootOverlay matches the line for a container's root in /proc/PID/mountinfo.
var rootOverlay = regexp.MustCompile(`(?m)^(?:\S+ ){4}/ .* - overlay .*[ ,]upperdir=(/[^,\s]+)`)

// Container names a container that runs.
type Container struct {
	ID  string
	PID int
	// UpperDir is the directory if the engine names it. With containerd's image store it does not.
	UpperDir string
}

// File is a file or a directory that a container has added or changed.
type File struct {
	Path    string // in the container
	Mode    fs.FileMode
	Size    int64
	ModTime time.Time
	// IsNew is set for a directory that the image lacks.
	IsNew bool
}

// Read lists the writable layer of a container on this machine. It leaves out what was deleted.
func Read(ctx context.Context, c Container) ([]File, error) {
	dir, err := upperDir(c)
	if err != nil {
		return nil, err
	}
	// The container may replace a directory with a link at any time.
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer root.Close()

	files := []File{{Path: "/", Mode: fs.ModeDir}}
	for i := 0; i < len(files) && ctx.Err() == nil; i++ {
		if files[i].Mode.IsDir() {
			var inside []File
			inside, files[i].IsNew = readDir(root, files[i].Path, min(maxInDirectory, maxFiles-len(files)))
			files = append(files, inside...)
		}
	}
	return files[1:], ctx.Err()
}

func upperDir(c Container) (string, error) {
	mounts, err := os.ReadFile(fmt.Sprintf("/proc/%d/mountinfo", c.PID))
	if err != nil {
		return "", err
	}
	// With an engine on another host or in a virtual machine, the process is another one. Docker mounts the container's
	// hostname from a directory that is named for it.
	if c.ID == "" || !strings.Contains(string(mounts), "/"+c.ID+"/") {
		return "", errors.New("the container does not run on this machine")
	}

	if match := rootOverlay.FindSubmatch(mounts); match != nil {
		return string(match[1]), nil
	}
	if c.UpperDir == "" { // The mount has relative paths if the image has very many layers.
		return "", errors.New("the container's root is no overlay")
	}
	return c.UpperDir, nil
}

// readDir returns nothing for a directory that is gone.
func readDir(root *os.Root, dir string, limit int) (files []File, isNew bool) {
	opened, err := root.OpenFile("."+dir, os.O_RDONLY|onlyDirectory, 0)
	if err != nil {
		return nil, false
	}
	defer opened.Close()

	var entries []fs.FileInfo
	if limit > 0 {
		entries, _ = opened.Readdir(limit) // What was read before an error counts.
	}
	for _, info := range entries {
		isWhiteout := info.Mode()&fs.ModeCharDevice != 0
		if !isWhiteout {
			files = append(files, File{Path: path.Join(dir, info.Name()), Mode: info.Mode(), Size: info.Size(), ModTime: info.ModTime()})
		}
	}
	return files, !isCopiedUp(opened)
}
