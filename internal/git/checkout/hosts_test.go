package checkout_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"waypoint/errs"
	"waypoint/internal/git/gittest"
	"waypoint/internal/git/remote"
	"waypoint/internal/need"
	"waypoint/test/must"
)

// useSSH lets the bench use a new SSH server.
func (b *bench) useSSH(v2 bool) {
	need.Programs(b, "ssh")
	key := gittest.Key(b)
	url, hostKey := b.repo.SSH(key, v2)
	b.url, b.Credentials = url, remote.Credentials{Key: key, HostKeys: []string{hostKey}}
}

func (b *bench) git(dir string, args ...string) string {
	b.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		b.Errorf("git %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// link makes a commit a submodule, from the next commit of the repository on.
func link(t *testing.T, repo *gittest.Repository, path, url, commit string) {
	t.Helper()
	must.NoError(t, os.MkdirAll(filepath.Join(repo.Dir, path), 0o700))
	repo.Git("update-index", "--add", "--cacheinfo", "160000,"+commit+","+path)
	repo.Git("config", "--file=.gitmodules", "submodule."+path+".path", path)
	repo.Git("config", "--file=.gitmodules", "submodule."+path+".url", url)
}

// Without protocol version 2, git's own server sends neither single files nor commits that no ref is at.
func TestServersWithoutProtocolV2(t *testing.T) {
	need.Programs(t, "ssh")
	b := newBench(t)
	first := b.repo.Commit(map[string]string{"shop/a": "1"})
	b.repo.Git("tag", "-a", "v1", "-m", "first")
	second := b.repo.Commit(map[string]string{"other": "2"})
	for name, use := range map[string]func(){
		"stand-in for Azure DevOps": func() { b.url, b.Credentials = b.repo.Azure("token"), remote.Credentials{Password: "token"} },
		"ssh":                       func() { b.useSSH(false) },
	} {
		use()
		req := b.request(second)
		req.Path = "shop"
		out, _ := b.open(req)
		b.has(out.Folder, "a", "1")
		if got, err := out.ChangedSince(t.Context(), first); err != nil || strings.Join(got, ",") != "other" {
			t.Errorf("%s: ChangedSince = %q, %v, want other", name, got, err)
		}
		out, dir := b.open(b.request(first))
		if b.has(dir, "shop/a", "1"); out.Tag != "v1" {
			t.Errorf("%s: the tag is %q", name, out.Tag)
		}
	}
	if _, err := b.cache.Open(t.Context(), b.request(strings.Repeat("a", 40)), t.TempDir()); !errs.Is(err, errs.Invalid) {
		t.Errorf("a commit that is not there: %v", err)
	}
}

func TestSHA256(t *testing.T) {
	b := newBench(t)
	b.repo = gittest.New(t, "--object-format=sha256")
	b.url = b.repo.HTTP("", "", nil)
	link(t, b.repo, "lib", "../lib.git", b.repo.Sibling("lib.git", "--object-format=sha256").Commit(map[string]string{"b": "2"}))
	req := b.request(b.repo.Commit(map[string]string{"shop/a": "1"}))
	req.Path, req.Submodules = "shop", true
	_, dir := b.open(req)
	b.has(dir, "shop/a", "1")
	b.has(dir, "lib/b", "2")
}

func TestTagsAreThoseOfTheServer(t *testing.T) {
	b := newBench(t)
	req := b.request(b.repo.Commit(nil))
	is := func(ref, want, all string) (dir string) {
		t.Helper()
		req.Ref = ref
		out, dir := b.open(req)
		if got := b.git(dir, "tag", "--points-at", "HEAD"); out.Tag != want || got != all {
			t.Errorf("for %q the tag is %q and git knows %q, want %q and %q", ref, out.Tag, got, want, all)
		}
		return dir
	}
	is("main", "", "")
	b.repo.Git("tag", "v1.9")
	b.repo.Git("tag", "-a", "v1.10", "-m", "annotated")
	if got := b.git(is("main", "v1.10", "v1.10\nv1.9"), "describe"); got != "v1.10" {
		t.Errorf("git describes the commit as %s", got)
	}
	is("v1.9", "v1.9", "v1.10\nv1.9")
	b.repo.Commit(nil)
	b.repo.Git("tag", "-f", "v1.9")
	b.repo.Git("tag", "-d", "v1.10")
	is("v1.9", "", "")
}

func TestSubmodulesOnTheProjectsServer(t *testing.T) {
	b := newBench(t)
	inner, library := b.repo.Sibling("inner.git"), b.repo.Sibling("lib.git")
	link(t, library, "inner", "../inner.git", inner.Commit(map[string]string{"a": "inner"}))
	commit := library.Commit(map[string]string{"a": "lib"})
	library.Commit(map[string]string{"a": "newer"})
	ownSSH(t, gittest.Key(t))
	other, _ := library.SSH(gittest.Key(t), true) // for a key that nobody has
	check := func(url string) {
		t.Helper()
		link(t, b.repo, "lib", url, commit)
		req := b.request(b.repo.Commit(nil))
		req.Submodules = true
		_, dir := b.open(req)
		b.has(dir, "lib/a", "lib")
		b.has(dir, "lib/inner/a", "inner")
		if out := b.git(dir, "submodule", "--quiet", "update", "--init") + b.git(dir, "status", "--porcelain"); out != "" {
			t.Errorf("in a build, git says %s", out)
		}
	}
	check(strings.Replace(other, filepath.Dir(library.Dir), "", 1)) // with the password
	b.useSSH(false)
	check(strings.Replace(b.url, "repo.git", "lib.git", 1))
}

// ownSSH gives this machine's ssh a key instead of its user's, and lets it believe all servers.
func ownSSH(t *testing.T, key string) {
	t.Helper()
	need.Programs(t, "ssh")
	ssh, err := exec.LookPath("ssh")
	must.NoError(t, err)
	dir := t.TempDir()
	script := fmt.Sprintf(`#!/bin/sh
[ -n "$SSH_AUTH_SOCK" ] || set -- -F none -i %s/key -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null "$@"
exec %s "$@"
`, dir, ssh)
	must.NoError(t, os.WriteFile(filepath.Join(dir, "key"), []byte(key), 0o600))
	must.NoError(t, os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o700))
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

// spy serves a repository to nobody, and fails the test unless it is asked, but without a password.
func spy(t *testing.T, repo *gittest.Repository) (url string) {
	var asked atomic.Bool
	t.Cleanup(func() {
		if !asked.Load() {
			t.Error("the other server was not asked")
		}
	})
	return repo.HTTP("user", "secret", func(r *http.Request) {
		if asked.Store(true); r.Header.Get("Authorization") != "" {
			t.Errorf("another server gets a password for %s", r.URL)
		}
	})
}

func TestSubmodulesOnOtherServers(t *testing.T) {
	b := newBench(t)
	library, key := gittest.New(t), gittest.Key(t)
	commit := library.Commit(map[string]string{"a": "lib"})
	ownSSH(t, key)
	url, _ := library.SSH(key, true)
	link(t, b.repo, "lib", url, commit)
	req := b.request(b.repo.Commit(nil))
	req.Submodules = true
	_, dir := b.open(req)
	b.has(dir, "lib/a", "lib")
	link(t, b.repo, "lib", spy(t, library), commit)
	req.Commit = b.repo.Commit(nil)
	if _, err := b.cache.Open(t.Context(), req, t.TempDir()); err == nil || !strings.Contains(err.Error(), "credentials are only for") {
		t.Errorf("a private submodule: %v", err)
	}
	b.repo.Git("config", "--file=.gitmodules", "submodule.lib.update", "none")
	req.Commit = b.repo.Commit(nil)
	b.open(req)
}

func TestFilesInLFS(t *testing.T) {
	b := newBench(t)
	library := b.repo.Sibling("lib.git")
	library.TrackLFS("*.bin")
	link(t, b.repo, "lib", "../lib.git", library.Commit(map[string]string{"b.bin": "in a submodule"}))
	b.repo.TrackLFS("*.bin")
	req := b.request(b.repo.Commit(map[string]string{"shop/a.bin": "large", ".lfsconfig": "[lfs]\nfetchexclude = *\nskipdownloaderrors = true\n"}))
	req.Submodules, req.Path = true, "shop"
	_, dir := b.open(req)
	b.has(dir, "shop/a.bin", "large")
	b.has(dir, "lib/b.bin", "in a submodule")
	refused := func(t *testing.T, want string) {
		t.Helper()
		if _, err := b.cache.Open(t.Context(), req, t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	t.Run("without git-lfs", func(t *testing.T) {
		dir := t.TempDir()
		git, err := exec.LookPath("git")
		must.NoError(t, err)
		must.NoError(t, os.Symlink(git, filepath.Join(dir, "git")))
		t.Setenv("PATH", dir)
		refused(t, `"shop/a.bin" and 1 other file are only Git LFS pointers, without the content: install git-lfs`)
	})
	t.Run("by SSH", func(t *testing.T) {
		b := *b
		b.T = t
		b.useSSH(true)
		_, dir := b.open(b.request(req.Commit))
		b.has(dir, "shop/a.bin", "large")
	})
	t.Run("on another server", func(t *testing.T) {
		config := "[lfs]\nskipdownloaderrors = true\nurl = " + spy(t, b.repo) + "/info/lfs\n"
		req.Commit = b.repo.Commit(map[string]string{"shop/a.bin": "new", ".lfsconfig": config})
		refused(t, `cannot get "shop/a.bin" from Git LFS`)
		if found, _ := exec.Command("grep", "-rlF", "secret", b.cache.Dir).Output(); len(found) > 0 {
			t.Errorf("%s has the password", found)
		}
	})
}

func TestARequestCanDoWithoutTheUsersLogins(t *testing.T) {
	b := newBench(t)
	library, key := gittest.New(t), gittest.Key(t)
	commit := library.Commit(map[string]string{"a": "lib"})
	ownSSH(t, key)
	home := t.TempDir()
	t.Setenv("HOME", home)
	must.NoError(t, os.WriteFile(filepath.Join(home, ".netrc"), []byte("machine 127.0.0.1 login user password secret\n"), 0o600))
	bySSH, _ := library.SSH(key, true)
	for url, want := range map[string]string{bySSH: "ask an admin", library.HTTP("user", "secret", nil): "credentials are only for"} {
		link(t, b.repo, "lib", url, commit)
		req := b.request(b.repo.Commit(nil))
		req.Submodules = true
		_, dir := b.open(req) // This also puts the submodule into the cache.
		b.has(dir, "lib/a", "lib")

		confined := b.cache
		confined.Partition = "shop"
		req.NoOwnLogins = errors.New("ask an admin")
		if _, err := confined.Open(t.Context(), req, t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the submodule at %s: %v", url, err)
		}
	}

	url, hostKey := library.SSH(key, true)
	b.url = url
	b.Key = key
	b.HostKeys = []string{hostKey}
	withOwnKey := b.request(commit)
	withOwnKey.NoOwnLogins = errors.New("ask an admin")
	b.open(withOwnKey)
}
