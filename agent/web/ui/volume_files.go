package ui

import (
	"cmp"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	volumefiles "waypoint/client/files"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/internal/filetree"
)

const (
	// filesShown is how many entries of a directory one page has.
	filesShown = 500
	// downloadStallLimit ends a download that the browser has stopped reading.
	downloadStallLimit = time.Minute
)

// filesPage lists a directory of a volume. Each listing is a job, so the page is not kept up to date.
type filesPage struct {
	Ref    *apppb.Ref
	Backup *backupView // nil for the present files
	Dir    string      // begins with a slash
	Files  []fileRow
	Next   string // the path of the page with the following entries, if there are any
}

// fileRow is an entry of a directory.
type fileRow struct {
	filetree.Entry
	Name, Bytes             string
	Modified                *timestamppb.Timestamp
	Open, Download, Restore string // the paths of its links, where they apply
}

// filePath returns the file or directory in the page's address.
func (v *view) filePath() string { return path.Clean("/" + v.URL.Query().Get("path")) }

// backupOfFiles returns the backup in the page's address, or nil.
func (v *view) backupOfFiles() (*backupView, error) {
	if !v.URL.Query().Has("backup") {
		return nil, nil
	}
	return findBackup(v, v.URL.Query().Get("backup"))
}

// useFiles opens a file or directory of the page's volume, in a backup unless that is nil.
func (v *view) useFiles(backup *backupView, file string, access jobpb.FilesWork_Access, use func(filetree.Tree) error) error {
	if !utf8.ValidString(file) {
		return errs.New(errs.Invalid, "the name %q is not UTF-8: download the directory that contains it", file)
	}
	ref := v.storageRef()
	options := volumefiles.Options{
		Project: ref.GetProject(), Workspace: ref.GetWorkspace(), Volume: ref.GetApp(),
		Path: file, Access: access,
	}
	if backup != nil {
		options.At = backup.readAt(ref.GetApp())
		if options.At == nil {
			return errs.New(errs.NotFound, "backup %s cannot show the files of volume %s", backup.GetId(), ref.GetApp())
		}
	}
	return volumefiles.Use(v.ctx, v.changes(), options, use)
}

func loadFiles(v *view) (any, error) {
	backup, err := v.backupOfFiles()
	if err != nil {
		return nil, err
	}
	p := &filesPage{Ref: v.storageRef(), Backup: backup, Dir: v.filePath()}
	err = v.useFiles(backup, v.filePath(), jobpb.FilesWork_ACCESS_LIST, func(tree filetree.Tree) error {
		return p.list(tree, v.URL.Query().Get("after"))
	})
	return p, err
}

// list adds the entries whose names come after the given one.
func (p *filesPage) list(tree filetree.Tree, after string) error {
	page := filetree.Page{After: []byte(after), Limit: filesShown + 1} // One more shows whether a page follows.
	return filetree.ListPage(tree, p.Dir, page, func(entry filetree.Entry) error {
		switch {
		case entry.Path == "." && !entry.Mode.IsDir():
			return errs.New(errs.Invalid, "%s is not a directory", p.Dir)
		case entry.Path == ".":
		case len(p.Files) < filesShown:
			p.Files = append(p.Files, p.row(entry))
		default:
			p.Next = withQuery(p.Link("files", p.Dir), "after", p.Files[filesShown-1].Path)
		}
		return nil
	})
}

func (p *filesPage) row(entry filetree.Entry) fileRow {
	row := fileRow{Entry: entry, Name: entry.Path, Modified: timestamppb.New(entry.ModTime)}
	file := path.Join(p.Dir, entry.Path)
	row.Restore = p.Restore(file)
	switch entry.Mode.Type() {
	case fs.ModeDir:
		row.Name += "/"
		row.Open = p.Link("files", file)
		row.Download = p.Link("download", file)
	case 0:
		row.Bytes = amount.Bytes(uint64(entry.Size))
		row.Download = p.Link("download", file)
	}
	return row
}

// Link returns the path of the page "files" or "download" for a file of the volume.
func (p *filesPage) Link(page, file string) string {
	link := withQuery(partPath("volume", p.Ref, page), "path", file)
	if p.Backup == nil {
		return link
	}
	return withQuery(link, "backup", p.Backup.GetId())
}

// Restore returns the path of the question that brings a file back from the page's backup, or "" without one.
func (p *filesPage) Restore(file string) string {
	if p.Backup == nil {
		return ""
	}
	return p.Backup.Restore(p.Ref.GetApp() + ":" + file)
}

// Parents returns the links to the directories above this one, from the top.
func (p *filesPage) Parents() []pageLink {
	var links []pageLink
	dir := "/"
	for name := range strings.SplitSeq(strings.TrimSuffix(p.Dir, "/"), "/") {
		dir = path.Join(dir, name)
		links = append(links, pageLink{cmp.Or(name, "Files"), p.Link("files", dir)})
	}
	return links[:len(links)-1]
}

// downloadFile sends a file of a volume, or a directory as a tar archive.
func downloadFile(v *view, w http.ResponseWriter) error {
	backup, err := v.backupOfFiles()
	if err != nil {
		return err
	}
	body := &attachment{w: w, name: path.Base(v.PathValue("name") + v.filePath())}
	return body.finish(v.useFiles(backup, v.filePath(), jobpb.FilesWork_ACCESS_READ, func(tree filetree.Tree) error {
		return body.copyFrom(tree, v.filePath())
	}))
}

// attachment is the body of a download. Its headers are set with its first bytes, so that an earlier error can still
// be shown as a page.
type attachment struct {
	w     http.ResponseWriter
	name  string
	begun bool
}

func (a *attachment) copyFrom(tree filetree.Tree, file string) error {
	entry, err := filetree.Stat(tree, file)
	if err != nil {
		return err
	}
	names, err := filetree.WithSidecars(tree, file)
	if err != nil {
		return err
	}
	if !entry.Mode.IsDir() && len(names) == 1 {
		return filetree.Read(tree, file, a)
	}
	a.name += ".tar"
	_, err = filetree.Pack(tree, file, a)
	return err
}

func (a *attachment) Write(data []byte) (int, error) {
	if !a.begun {
		a.begun = true
		// Anybody may have uploaded the file, so the browser must never show it as a page of the UI.
		a.w.Header().Set("Content-Type", "application/octet-stream")
		disposition := mime.FormatMediaType("attachment", map[string]string{"filename": a.name})
		a.w.Header().Set("Content-Disposition", disposition)
	}
	// The call fails only on a server without deadlines.
	_ = http.NewResponseController(a.w).SetWriteDeadline(time.Now().Add(downloadStallLimit))
	return a.w.Write(data)
}

// finish ends the download with the result of the copy. It returns only an error that can still be shown.
func (a *attachment) finish(err error) error {
	if err == nil {
		_, err = a.Write(nil) // An empty file needs the headers too.
	}
	if err != nil && a.begun {
		// Aborting the answer keeps the browser from taking a part of the file for the whole file.
		panic(http.ErrAbortHandler)
	}
	return err
}
