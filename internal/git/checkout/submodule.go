package checkout

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"waypoint/errs"
	"waypoint/internal/git/remote"
)

// submodules checks submodules out, each like a repository of its own. "git submodule update" would
// neither cache them, nor try other URLs, nor notice that a URL has changed.
type submodules struct {
	checkout *Checkout
	project  source
	program  *program // of the project
}

// submodule is a commit of another repository in a folder.
type submodule struct{ path, url, commit string }

// fill checks out the submodules of the working tree in dir, and their submodules in turn. parent is the URL of the
// working tree's repository.
func (s submodules) fill(ctx context.Context, parent *remote.URL, dir string) error {
	all, err := s.list(ctx, dir)
	if err != nil {
		return err
	}
	for _, m := range all {
		to := filepath.Join(dir, filepath.FromSlash(m.path))
		from, err := s.fillOne(ctx, parent, m, to)
		if err == nil {
			err = s.fill(ctx, from, to)
		}
		if err != nil {
			return fmt.Errorf("git submodule %q: %w", m.path, err)
		}
	}
	return nil
}

// list returns the submodules of a working tree, except for those with "update = none".
func (s submodules) list(ctx context.Context, dir string) (all []submodule, err error) {
	if _, err := os.Lstat(filepath.Join(dir, ".gitmodules")); err != nil {
		return nil, nil
	}
	text, err := s.program.read(ctx, dir, "config", "-z", "--file=.gitmodules", "--list")
	if err != nil {
		return nil, err
	}
	settings := map[string]string{} // by key
	sections := map[string]string{} // by the path of the submodule
	for entry := range strings.SplitSeq(text, "\x00") {
		key, value, _ := strings.Cut(entry, "\n")
		settings[key] = value
		if section, ok := strings.CutSuffix(key, ".path"); ok {
			sections[value] = section
		}
	}
	if text, err = s.program.read(ctx, dir, "ls-files", "-z", "--stage"); err != nil {
		return nil, err
	}
	for entry := range strings.SplitSeq(text, "\x00") { // "MODE OBJECT STAGE\tPATH"
		rest, isSubmodule := strings.CutPrefix(entry, "160000 ")
		commit, _, _ := strings.Cut(rest, " ")
		_, path, _ := strings.Cut(rest, "\t")
		if isSubmodule && settings[sections[path]+".update"] != "none" {
			all = append(all, submodule{path: path, url: settings[sections[path]+".url"], commit: commit})
		}
	}
	return all, nil
}

// fillOne checks a submodule out from the first source that has it, and returns the source's URL.
func (s submodules) fillOne(ctx context.Context, parent *remote.URL, m submodule, dir string) (*remote.URL, error) {
	sources, err := s.project.sourcesOf(parent, m.url)
	if err != nil {
		return nil, err
	}
	var messages bytes.Buffer // shown only if all sources fail
	var failures []string
	for _, from := range sources {
		if err = s.try(ctx, from, m.commit, dir, &messages); err == nil || ctx.Err() != nil {
			return from.url, err
		}
		failures = append(failures, fmt.Sprintf("%s: %v", from.url, err))
		if err := empty(dir); err != nil {
			return nil, err
		}
	}
	if s.program.output != nil {
		_, _ = messages.WriteTo(s.program.output)
	}
	if !sources[0].url.SameServer(s.project.url) {
		failures = append(failures, "the project's credentials are only for "+s.project.url.Origin())
	}
	return nil, errs.New(errs.KindOf(err), "%s", strings.Join(failures, "; "))
}

func (s submodules) try(ctx context.Context, from source, commit, dir string, messages io.Writer) error {
	from.noOwnLogins = s.project.noOwnLogins
	program, err := newProgram(from, messages)
	if err != nil {
		return err
	}
	defer program.close()
	return s.checkout.withRepository(ctx, program, from.url, commit, dir, func(repo *repository) error {
		if err := repo.fetch(ctx, program, "latest", commit, false); err != nil {
			return err
		}
		return repo.checkOut(ctx, program, &Request{Commit: commit}, dir)
	})
}

// sourcesOf returns where to look for a submodule of parent in this project, in order. Only sources
// on the project's own server have its credentials.
func (s source) sourcesOf(parent *remote.URL, text string) ([]source, error) {
	if text == "" {
		return nil, errs.New(errs.Invalid, ".gitmodules has no URL for it")
	}
	text, user, password := remote.SplitPassword(text)
	url, err := parent.Resolve(text)
	switch {
	case err != nil:
		return nil, err
	case url.SameServer(s.url) && password == "" && (user == "" || s.credentials.Password != ""):
		return []source{{url: url, credentials: s.credentials}}, nil
	case url.Scheme != "ssh":
		return []source{{url: url, credentials: remote.Credentials{Username: user, Password: password}}}, nil
	}
	own := source{url: url, ownSSH: true}
	web, err := url.OverHTTP(s.url)
	switch {
	case err != nil:
		return []source{own}, nil
	case web.SameServer(s.url):
		return []source{{url: web, credentials: s.credentials}, own}, nil
	}
	return []source{own, {url: web}}, nil
}
