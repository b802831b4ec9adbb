package checkout

import (
	"context"
	"slices"
	"strings"

	"waypoint/internal/git/remote"
)

const (
	tagPrefix = "refs/tags/"
	maxTags   = 100 // how many tags of one commit are fetched at most
)

// fetch gets a commit and points ref at it, unless ref is at the commit already. The next fetch names the ref to
// the server, which then leaves out what the repository has. With withoutBlobs, git fetches the contents of files
// only when it needs them.
func (r *repository) fetch(ctx context.Context, program *program, ref, commit string, withoutBlobs bool) error {
	ref = "refs/waypoint/" + ref
	at, err := program.read(ctx, r.dir, "for-each-ref", "--format=%(objectname)", ref)
	if err != nil || strings.TrimSpace(at) == commit {
		return err
	}
	if r.history { // with all branches and tags, git need not ask the server for a single commit
		err = r.fetchRefs(ctx, program, false, "+refs/heads/*:refs/waypoint/heads/*", "+refs/tags/*:refs/tags/*")
	}
	if err == nil {
		err = r.fetchRefs(ctx, program, withoutBlobs, "+"+commit+":"+ref)
	}
	if err != nil {
		return err
	}
	return program.run(ctx, r.dir, nil, "gc", "--auto", "--quiet")
}

func (r *repository) fetchRefs(ctx context.Context, program *program, withoutBlobs bool, refspecs ...string) error {
	depth, filter := "--depth=1", "--no-filter"
	if r.history {
		depth = "--prune"
	} else if withoutBlobs {
		filter = "--filter=blob:none"
	}
	args := []string{
		"fetch", "--quiet", "--no-tags", "--no-write-fetch-head", "--no-recurse-submodules", depth, filter, "origin",
	}
	return program.run(ctx, r.dir, nil, append(args, refspecs...)...)
}

// ChangedSince returns the paths of the files and submodules that differ between another commit and the one that is
// checked out. It fails if that commit can no longer be fetched.
func (c *Checkout) ChangedSince(ctx context.Context, previous string) (changed []string, err error) {
	if err := remote.CheckCommit(previous); err != nil {
		return nil, err
	}
	program, err := newProgram(c.request.source(), nil)
	if err != nil {
		return nil, err
	}
	defer program.close()

	commit := c.request.Commit
	err = c.withRepository(ctx, program, c.request.URL, commit, "", func(repo *repository) error {
		withoutBlobs := c.request.folder() != "" // A later checkout of all files is faster in a repository that has them.
		if err := repo.fetch(ctx, program, "latest", commit, withoutBlobs); err != nil {
			return err
		}
		if err := repo.fetch(ctx, program, "previous", previous, withoutBlobs); err != nil {
			return err
		}

		names, err := program.read(ctx, repo.dir, "diff-tree", "-r", "-z", "--name-only", "--no-renames", "--ignore-submodules=none", previous, commit)
		changed = strings.FieldsFunc(names, func(r rune) bool { return r == 0 })
		return err
	})
	return changed, err
}

// fetchTags gives the request's commit the tags that it has on the server now, so that builds can
// ask git for them, and returns the tag for Checkout.Tag.
func (r *repository) fetchTags(ctx context.Context, program *program, req *Request) (string, error) {
	text, err := program.read(ctx, r.dir, "ls-remote", "--tags", "--sort=-version:refname", "origin")
	if err != nil {
		return "", err
	}
	names, onServer := parseTags(text)
	text, err = program.read(ctx, r.dir, "for-each-ref", "--format=%(objectname)%09%(refname)", tagPrefix)
	if err != nil {
		return "", err
	}
	_, cached := parseTags(text)
	for name, object := range cached {
		if onServer[name] == object {
			continue
		}
		// The tag was moved or deleted on the server.
		if err := program.run(ctx, r.dir, nil, "update-ref", "-d", tagPrefix+name); err != nil {
			return "", err
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return onServer[name] != req.Commit && onServer[name+"^{}"] != req.Commit
	})
	if len(names) == 0 {
		return "", nil
	}
	if i := slices.Index(names, strings.TrimPrefix(req.Ref, tagPrefix)); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	var missing []string
	for _, name := range names[:min(len(names), maxTags)] {
		if cached[name] != onServer[name] {
			missing = append(missing, "+"+tagPrefix+name+":"+tagPrefix+name)
		}
	}
	if len(missing) > 0 {
		err = r.fetchRefs(ctx, program, req.folder() != "", missing...)
	}
	return names[0], err
}

// parseTags reads lines with an object and a ref. It returns the names of the tags in their order, and their
// objects. The commit of an annotated tag is listed under the tag's name followed by "^{}".
func parseTags(text string) (names []string, objects map[string]string) {
	objects = map[string]string{}
	for line := range strings.Lines(text) {
		object, name, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "\t"+tagPrefix)
		if !ok {
			continue
		}
		objects[name] = object
		if remote.CheckRef(name) == nil {
			names = append(names, name)
		}
	}
	return names, objects
}
