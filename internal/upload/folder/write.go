package folder

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"time"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/upload"
)

// Write writes a folder that was sent into an existing, empty one. The manifest is checked
// already; contents is the content of all files.
func Write(dir string, files []*uploadpb.File, contents io.Reader) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return errs.New(errs.Internal, "write the project's folder: %w", err)
	}
	defer root.Close()
	var links []*uploadpb.File // written last, so that no file is written through one
	for _, file := range files {
		if file.GetKind() == uploadpb.Kind_KIND_LINK {
			links = append(links, file)
			continue
		}
		if err := write(root, file, contents); err != nil {
			return err
		}
	}
	for _, link := range links {
		if err := writeLink(root, link); err != nil {
			return errs.New(errs.Invalid, "write the project's folder: %w", err)
		}
	}
	for _, link := range links {
		if err := checkLink(root, link); err != nil {
			return err
		}
	}
	return nil
}

func write(root *os.Root, file *uploadpb.File, contents io.Reader) error {
	folder := path.Dir(file.GetPath())
	mode := fs.FileMode(0o644)
	switch file.GetKind() {
	case uploadpb.Kind_KIND_FOLDER:
		folder = file.GetPath()
	case uploadpb.Kind_KIND_PROGRAM:
		mode = 0o755
	}
	if err := root.MkdirAll(folder, 0o755); err != nil || folder == file.GetPath() {
		return err
	}
	to, err := root.OpenFile(file.GetPath(), os.O_CREATE|os.O_EXCL|os.O_WRONLY, mode)
	if err != nil {
		return errs.New(errs.Invalid, "write the project's folder: %w", err)
	}
	if err := errors.Join(upload.Copy(to, contents, file), to.Close()); err != nil {
		return err
	}
	at := time.Unix(0, file.GetModified())
	return root.Chtimes(file.GetPath(), at, at)
}

func writeLink(root *os.Root, link *uploadpb.File) error {
	if err := root.MkdirAll(path.Dir(link.GetPath()), 0o755); err != nil {
		return err
	}
	return root.Symlink(link.GetTarget(), link.GetPath())
}
