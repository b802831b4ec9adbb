package runner

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/statedir"
	"waypoint/runner/plugin"
	"waypoint/runner/plugin/local"
)

// keptArtifacts is how many artifacts a host keeps after the folders of their jobs were removed.
const keptArtifacts = 10

// keepArtifact copies a built file or directory out of the job's folder if that folder will be removed, so that a later
// job can deploy the artifact. CheckPath may refuse the path, which a command may have replaced by a link.
func (f *projectFolder) keepArtifact(artifact *plugin.Artifact, buildID string, checkPath func(string) error) error {
	if f.temp == nil {
		return nil
	}
	path := artifact.Values["path"]
	inFolder := path == f.temp.Path || strings.HasPrefix(path, f.temp.Path+string(filepath.Separator))
	if !inFolder {
		return nil
	}
	if err := checkPath(path); err != nil {
		return err
	}
	artifacts, err := stateDir("artifacts")
	if err != nil {
		return err
	}
	kept := filepath.Join(artifacts, buildID, filepath.Base(path))
	if err := local.CopyArtifact(path, kept); err != nil {
		return errs.New(errs.Internal, "keep the build's output: %w", err)
	}
	if artifact.Description == path {
		artifact.Description = kept
	}
	artifact.Values["path"] = kept
	return pruneArtifacts(artifacts)
}

// pruneArtifacts removes all but the newest artifacts. Artifacts sort by age, because each is named after its build's
// ID, which begins with the time.
func pruneArtifacts(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return errs.New(errs.Internal, "remove old artifacts: %w", err)
	}
	slices.Reverse(entries)
	for _, old := range entries[min(len(entries), keptArtifacts):] {
		if err := statedir.RemoveAll(filepath.Join(dir, old.Name())); err != nil {
			return errs.New(errs.Internal, "remove old artifacts: %w", err)
		}
	}
	return nil
}
