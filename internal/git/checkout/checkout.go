// Package checkout puts a commit of a Git repository into a directory, with the git program. Each
// repository has a cache on this machine, so that only changes are fetched. The package must not
// know what is built from the commit.
package checkout

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"waypoint/errs"
	"waypoint/internal/git/lfs"
	"waypoint/internal/git/remote"
)

// largeRepository is the number of files from which on only the requested path is checked out.
const largeRepository = 10_000

// Request says what to check out.
type Request struct {
	URL         *remote.URL
	Credentials remote.Credentials
	Commit      string // full hash
	Ref         string // the branch or tag that was asked for, if any
	Path        string // the project's folder in the repository, with slashes; "" for the root
	Submodules  bool
	// Also has further paths, which are checked out although the repository is large.
	Also []string
	// NeedsAll may be nil. It gets the directory in which only Path is checked out, and says that this is not enough.
	NeedsAll func(dir string) bool
	// NoOwnLogins, if it is set, keeps git from the SSH keys and the .netrc of this machine's user. It is the error for
	// a submodule that would need those keys.
	NoOwnLogins error
	Output      io.Writer // gets the messages of the git program
}

// folder returns the clean path, "" for the root.
func (r *Request) folder() string { return path.Clean("/" + r.Path)[1:] }

func (r *Request) source() source {
	return source{url: r.URL, credentials: r.Credentials, noOwnLogins: r.NoOwnLogins}
}

// Checkout is a commit in a directory.
type Checkout struct {
	Folder string // where the request's Path is on the disk
	// EmptySubmodules are the paths of the submodules, if the request has not asked for them.
	EmptySubmodules []string
	// Tag is the request's ref if that ref is a tag of the commit. Otherwise it is the commit's tag with the
	// highest version, or empty if the commit has no tag.
	Tag string

	cache   Cache
	request Request
	repos   []*repository // the repositories of the commit and of its submodules
}

// Open checks a commit out into an existing, empty directory, with the content of files in Git LFS. The directory
// depends on the cache, so the caller closes the checkout only when the directory is removed.
func (c Cache) Open(ctx context.Context, req Request, dir string) (*Checkout, error) {
	if err := remote.CheckCommit(req.Commit); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, errs.New(errs.Internal, "make the directory of repositories: %w", err)
	}
	if err := c.prune(); err != nil {
		return nil, errs.New(errs.Internal, "delete old repositories: %w", err)
	}
	out := &Checkout{Folder: filepath.Join(dir, filepath.FromSlash(req.folder())), cache: c, request: req}
	if err := out.fill(ctx, &req, dir); err != nil {
		out.Close()
		return nil, err
	}
	return out, nil
}

// Repositories returns the directories of the cache that git reads when it runs in the checkout. They have no
// credentials.
func (c *Checkout) Repositories() (dirs []string) {
	for _, repo := range c.repos {
		dir, err := filepath.EvalSymlinks(repo.dir) // Git records the path without links.
		if err == nil && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// Close releases the repositories in the cache, so that they can be deleted.
func (c *Checkout) Close() {
	for _, repo := range c.repos {
		repo.close()
	}
}

func (c *Checkout) fill(ctx context.Context, req *Request, dir string) error {
	program, err := newProgram(req.source(), req.Output)
	if err != nil {
		return err
	}
	defer program.close()
	err = c.withRepository(ctx, program, req.URL, req.Commit, dir, func(repo *repository) (err error) {
		if err := repo.fetch(ctx, program, "latest", req.Commit, req.folder() != ""); err != nil {
			return err
		}
		if c.Tag, err = repo.fetchTags(ctx, program, req); err != nil {
			return err
		}
		return repo.checkOut(ctx, program, req, dir)
	})
	if err != nil {
		return err
	}

	modules := submodules{checkout: c, project: req.source(), program: program}
	if !req.Submodules {
		all, _ := modules.list(ctx, dir) // A mistake in .gitmodules concerns nobody then.
		for _, m := range all {
			c.EmptySubmodules = append(c.EmptySubmodules, m.path)
		}
	} else if err := modules.fill(ctx, req.URL, dir); err != nil {
		return err
	}
	return checkLFS(ctx, program, dir)
}

// withRepository lets fill use the locked repository of a URL to put a commit into dir, which may be "" for none. If the server
// sends no single commits or files, fill is called again with a repository that has all history.
func (c *Checkout) withRepository(
	ctx context.Context, program *program, url *remote.URL, commit, dir string, fill func(*repository) error,
) error {
	try := func(history bool) error {
		isSHA256 := len(commit) == 2*sha256.Size
		repo, err := c.cache.open(ctx, program, url, layout{sha256: isSHA256, history: history})
		if err != nil {
			return err
		}
		c.repos = append(c.repos, repo)
		unlock, err := repo.lock(ctx)
		if err != nil {
			return err
		}
		defer unlock()
		return fill(repo)
	}
	if err := try(false); !errors.Is(err, errUnadvertised) {
		return err
	}
	if err := empty(dir); err != nil {
		return err
	}
	return try(true)
}

// empty removes what a failed attempt has left in a directory.
func empty(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return errs.New(errs.Internal, "remove an incomplete checkout: %w", err)
	}
	return nil
}

// checkOut puts the fetched commit of a request into dir. Files outside of its paths may be missing.
func (r *repository) checkOut(ctx context.Context, program *program, req *Request, dir string) error {
	if err := program.run(ctx, r.dir, nil, "worktree", "add", "--detach", "--no-checkout", dir, req.Commit); err != nil {
		return err
	}
	isNarrow, err := narrow(ctx, program, req, dir)
	if err != nil {
		return err
	}

	if err := program.run(ctx, dir, nil, "checkout", "--quiet", "--detach", req.Commit); err != nil {
		return err
	}
	if isNarrow && req.NeedsAll != nil && req.NeedsAll(dir) {
		return program.run(ctx, dir, nil, "sparse-checkout", "disable")
	}
	return nil
}

// checkLFS refuses a checkout that has pointers of Git LFS instead of files.
func checkLFS(ctx context.Context, program *program, dir string) error {
	git := lfs.Git(func(dir string, args ...string) (string, error) { return program.read(ctx, dir, args...) })
	pointers, err := git.Pointers(dir)
	switch {
	case err != nil || len(pointers) == 0:
		return err
	case hasLFS():
		return pointers.Refuse(`check that "git lfs pull" works in a new clone`)
	}
	return pointers.Refuse("install git-lfs on this runner")
}

// narrow limits the checkout of a large repository to the paths of a request, and the files above them.
func narrow(ctx context.Context, program *program, req *Request, dir string) (isNarrow bool, _ error) {
	if req.folder() == "" {
		return false, nil
	}
	var files nameCounter
	err := program.run(ctx, dir, &files, "ls-tree", "-r", "-z", "--name-only", "HEAD")
	if err != nil || files < largeRepository {
		return false, err
	}

	args := []string{"sparse-checkout", "set", "--cone", "./" + req.folder()}
	for _, also := range req.Also {
		kind, _ := program.read(ctx, dir, "ls-tree", "HEAD", "--", "./"+also) // A path may be missing.
		if !strings.HasPrefix(kind, "040000") {                               // Git accepts only directories.
			also = path.Dir(also)
		}
		if also != "." {
			args = append(args, "./"+also)
		}
	}
	return true, program.run(ctx, dir, nil, args...)
}

// nameCounter counts names that end with a NUL.
type nameCounter int

// Write implements io.Writer.
func (n *nameCounter) Write(p []byte) (int, error) {
	*n += nameCounter(bytes.Count(p, []byte{0}))
	return len(p), nil
}
