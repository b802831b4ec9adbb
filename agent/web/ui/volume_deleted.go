package ui

import (
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"

	"waypoint/api/historypb"
	"waypoint/api/jobpb"
	"waypoint/errs"
	"waypoint/internal/filetree"
)

// deletedShown is how many deleted files the dialog offers.
const deletedShown = 20

// findFileDialog offers the files that the newest backup has and the volume lacks, and asks for the path of any other.
// The cluster's plan finds its last version in the journal, which also has the files that no backup has seen.
func findFileDialog(v *view) (*dialog, error) {
	ref := v.storageRef()
	file := entered(v, "file", strings.TrimSuffix(v.filePath(), "/")+"/")
	d := &dialog{
		Title:  "Restore a deleted file of " + ref.GetApp(),
		Button: "Continue",
		Back:   pageLink{appName(ref), partPath("volume", ref)},
		Fields: []dialogField{{
			Name: "file", Label: "Path of the file or directory", Value: file,
			Hint: "The path starts at the volume's root, as in /2026/photo.jpg. With a bucket, the cluster looks for the last " +
				"version from before the deletion. The next page shows that version, and asks you to confirm.",
		}},
		Other: &pageLink{"Browse the backups", projectFormPath(ref, "backups")},
	}
	if v.Method == http.MethodGet {
		offerDeleted(v, d)
	}

	d.run = func() (string, error) {
		file = path.Join("/", file)
		if file == "/" {
			return "", errs.New(errs.Invalid, "enter the path of the file or directory")
		}

		query := url.Values{"workspace": {ref.GetWorkspace()}, "target": {ref.GetApp() + ":" + file}}
		plan, err := planRestore(v, query)
		if err != nil {
			return "", err
		}
		return restorePagePath(ref.GetProject(), "restore", query), checkHasFile(v, plan, file)
	}
	return d, nil
}

// offerDeleted adds links for what is missing in the directory of the page's address.
func offerDeleted(v *view, d *dialog) {
	backups, _ := listBackups(v, v.WorkspaceRef()) // The dialog is of use without its links too.
	at := slices.IndexFunc(backups, func(b *backupView) bool { return b.readAt(v.PathValue("name")) != nil })
	if at < 0 {
		return
	}
	then := &filesPage{Ref: v.storageRef(), Backup: backups[at], Dir: v.filePath()}
	now := &filesPage{Ref: v.storageRef(), Dir: v.filePath()}
	if readTogether(v, then.listFirst, now.listFirst) != nil {
		return
	}

	for _, row := range then.Files {
		exists := slices.ContainsFunc(now.Files, func(present fileRow) bool { return present.Path == row.Path })
		isBeyondList := now.Next != "" && row.Path > now.Files[len(now.Files)-1].Path
		if !exists && !isBeyondList && len(d.Links) < deletedShown {
			d.Links = append(d.Links, pageLink{path.Join(then.Dir, row.Path), row.Restore})
		}
	}
	if len(d.Links) > 0 {
		d.Effects = []string{"The backup of " + v.exact(then.Backup.GetTakenAt()) + " has these, and the volume no longer does:"}
	}
}

// listFirst reads the first page of the directory.
func (p *filesPage) listFirst(v *view) error {
	return v.useFiles(p.Backup, p.Dir, jobpb.FilesWork_ACCESS_LIST, func(tree filetree.Tree) error { return p.list(tree, "") })
}

// checkHasFile refuses a plan whose backup lacks a file. If the journal has found the file, there is no doubt.
func checkHasFile(v *view, plan *historypb.Plan, file string) error {
	backup := &backupView{plan.GetBackup(), v.WorkspaceRef()}
	if plan.GetPoint() != nil || backup.readAt(v.PathValue("name")) == nil {
		return nil
	}
	err := v.useFiles(backup, file, jobpb.FilesWork_ACCESS_LIST, func(tree filetree.Tree) error {
		_, err := filetree.Stat(tree, file)
		return err
	})
	if errs.Is(err, errs.NotFound) || errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.NotFound, "the backup of %s has no %s: check the path, or browse an earlier backup",
			v.exact(backup.GetTakenAt()), file)
	}
	return err
}
