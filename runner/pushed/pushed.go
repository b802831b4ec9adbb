// Package pushed decides which apps a pushed commit concerns. It compares the commit with those that the apps were
// released from.
//
// It must not know how apps are deployed. In doubt, a commit concerns an app.
package pushed

import (
	"context"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/api/deploymentpb"
	"waypoint/internal/within"
	"waypoint/runner/projectfile/monorepo"
)

// maxReleases is how many of an app's last releases are searched for the one that a rollback has left.
const maxReleases = 20

// Checkout is the pushed commit on the disk. Package checkout implements it, and documents the method.
type Checkout interface {
	ChangedSince(ctx context.Context, previous string) ([]string, error)
}

// Commit is a pushed commit.
type Commit struct {
	Source      *deploymentpb.Source
	Root        string // the directory of the checkout
	Checkout    Checkout
	Deployments deploymentpb.DeploymentServiceClient

	changed map[string][]string // by the commit that was compared
}

// Paths returns all that some globs in the repository stand for. A glob that reaches into a package of a monorepo brings
// what that package is built from.
func (c *Commit) Paths(globs ...string) []string {
	all := slices.Clone(globs)
	for _, dir := range c.directoriesAlong(globs) {
		repo, _ := monorepo.Find(dir, dir)
		if repo == nil {
			continue
		}

		relative, _ := filepath.Rel(c.Root, dir) // Both are absolute.
		root := filepath.ToSlash(relative)
		for _, member := range repo.Packages {
			if !Touches(globs, path.Join(root, member.Dir)) {
				continue
			}
			for _, input := range repo.Inputs(member.Dir) {
				all = append(all, path.Join(root, input))
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all)
}

// directoriesAlong returns the root, and all that the globs match or lead through. Any of them may be that of a monorepo.
func (c *Commit) directoriesAlong(globs []string) []string {
	dirs := []string{c.Root}
	for _, glob := range globs {
		for prefix := path.Clean("/" + glob); prefix != "/"; prefix = path.Dir(prefix) {
			matches, _ := filepath.Glob(filepath.Join(c.Root, prefix)) // An invalid glob matches only itself.
			dirs = append(dirs, matches...)
		}
	}

	// A stranger's repository may have links to anywhere.
	slices.Sort(dirs)
	return slices.DeleteFunc(slices.Compact(dirs), func(dir string) bool { return !within.Dir(c.Root, dir) })
}

// Concerns reports whether the commit changes any of the paths for an app. It does not if they are as in the version that
// serves, or as in the last one from this branch. Otherwise any commit would undo a rollback.
func (c *Commit) Concerns(ctx context.Context, app *deploymentpb.AppStatus, paths []string) bool {
	if app.GetReleased().GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
		return true
	}

	isSame := func(commit string) bool { return !c.differs(ctx, commit, paths) }
	return !slices.ContainsFunc(c.releasedCommits(ctx, app), isSame)
}

// releasedCommits returns those of the two commits of Concerns that are known.
func (c *Commit) releasedCommits(ctx context.Context, app *deploymentpb.AppStatus) (commits []string) {
	if serving := c.buildOf(ctx, app.GetReleased().GetId()); serving != nil {
		commits = append(commits, serving.GetSource().GetCommit())
	}

	answer, _ := c.Deployments.ListReleases(ctx, &deploymentpb.ListReleasesRequest{App: app.GetApp()})
	releases := answer.GetReleases()
	var newest *deploymentpb.Build
	for _, release := range releases[:min(len(releases), maxReleases)] {
		if release.GetStatus() != deploymentpb.Status_STATUS_SUCCEEDED {
			continue
		}
		build := c.buildOf(ctx, release.GetDeploymentId())
		if build.GetSource().GetRef() == c.Source.GetRef() && build.GetSequence() > newest.GetSequence() {
			newest = build
		}
	}
	if newest != nil {
		commits = append(commits, newest.GetSource().GetCommit())
	}
	return commits
}

// buildOf returns nil unless a deployment is known to be from the same directory of the same repository.
func (c *Commit) buildOf(ctx context.Context, deployment string) *deploymentpb.Build {
	answer, _ := c.Deployments.GetDeployment(ctx, &deploymentpb.GetDeploymentRequest{Id: deployment})
	from := answer.GetBuild().GetSource()
	if from.GetUrl() != c.Source.GetUrl() || from.GetPath() != c.Source.GetPath() {
		return nil
	}
	return answer.GetBuild()
}

func (c *Commit) differs(ctx context.Context, previous string, paths []string) bool {
	changed, isKnown := c.changed[previous]
	if !isKnown {
		var err error
		if changed, err = c.Checkout.ChangedSince(ctx, previous); err != nil {
			return true // A forced push may have removed that commit.
		}
		if c.changed == nil {
			c.changed = map[string][]string{}
		}
		c.changed[previous] = changed
	}
	return slices.ContainsFunc(changed, func(name string) bool { return Touches(paths, name) })
}

// Touches reports whether a changed file is in any of the paths. A submodule changes as one file, and may contain a path.
func Touches(paths []string, changed string) bool {
	names := strings.Split(changed, "/")
	return slices.ContainsFunc(paths, func(glob string) bool {
		for i, part := range strings.FieldsFunc(path.Clean("/"+glob), func(r rune) bool { return r == '/' }) {
			if i == len(names) || part == "**" {
				break
			}
			// The directories of Next.js have brackets in their names.
			if isMatch, _ := path.Match(part, names[i]); !isMatch && part != names[i] {
				return false
			}
		}
		return true
	})
}
