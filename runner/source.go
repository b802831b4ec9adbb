package runner

import (
	"context"
	"os/exec"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/internal/git/lfs"
	"waypoint/internal/git/remote"
	"waypoint/internal/shorten"
	"waypoint/internal/subprocess"
)

const gitTimeout = 10 * time.Second

// maxCommitText bounds the bytes of the author and of the subject that a build records.
const maxCommitText = 120

// FindSource returns the Git commit that is checked out in a directory. It returns nil if there is no commit or git is
// not installed, because a build does not depend on the commit. If the commit has tags, the result's ref is the tag
// with the highest version.
func FindSource(ctx context.Context, dir string) *deploymentpb.Source {
	git := localGit(ctx)
	commit, err := git(dir, "rev-parse", "--verify", "HEAD")
	if err != nil {
		return nil
	}
	changes, err := git(dir, "status", "--porcelain")
	if err != nil {
		return nil
	}
	source := &deploymentpb.Source{Commit: strings.TrimSpace(commit), Modified: changes != ""}
	tags, err := git(dir, "tag", "--points-at", "HEAD", "--sort=-version:refname", "--no-column")
	highest, _, _ := strings.Cut(tags, "\n")
	if err == nil && remote.CheckRef(highest) == nil {
		source.Ref = highest
	}
	describeCommit(ctx, dir, source)
	return source
}

// describeCommit adds the author and the subject of the commit that is checked out in a directory, if git tells them.
func describeCommit(ctx context.Context, dir string, source *deploymentpb.Source) {
	out, err := localGit(ctx)(dir, "log", "-1", "--no-show-signature", "--encoding=UTF-8", "--format=%an%n%s")
	if err != nil {
		return
	}
	author, subject, _ := strings.Cut(out, "\n")
	source.Author = shorten.Line(author, maxCommitText)
	source.Subject = shorten.Line(subject, maxCommitText)
}

// checkLFS refuses a user's own directory if it has pointers of Git LFS instead of files.
func checkLFS(ctx context.Context, dir string) error {
	pointers, _ := localGit(ctx).Pointers(dir) // The directory need not be in a repository.
	return pointers.Refuse(lfs.Pull)
}

// localGit runs git with the user's own settings.
func localGit(ctx context.Context) lfs.Git {
	return func(dir string, args ...string) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, gitTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "git", args...)
		cmd.Dir = dir
		cmd.Env = subprocess.Environ(map[string]string{"GIT_OPTIONAL_LOCKS": "0"})
		out, err := cmd.Output()
		return string(out), err
	}
}
