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

// keptArtifacts is how many artifacts a host keeps of jobs whose folders are removed.
const keptArtifacts = 10

// keep moves a built file or directory out of the job's folder if that will be removed, so that
// a later job can deploy it.
func (f *projectFolder) keep(artifact *plugin.Artifact, build string) error {
	path := artifact.Values["path"]
	if f.temp == nil || path != f.temp.Path && !strings.HasPrefix(path, f.temp.Path+string(filepath.Separator)) {
		return nil
	}
	state, err := local.DefaultStateDir()
	if err != nil {
		return err
	}
	all := filepath.Join(filepath.Dir(state), "artifacts")
	to := filepath.Join(all, build, filepath.Base(path))
	if err := local.CopyArtifact(path, to); err != nil {
		return errs.New(errs.Internal, "keep the build's output: %w", err)
	}
	if artifact.Description == path {
		artifact.Description = to
	}
	artifact.Values["path"] = to
	return pruneArtifacts(all)
}

// pruneArtifacts removes all but the newest. Their names, the IDs of builds, begin with the time.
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
