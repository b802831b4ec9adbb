package checkout_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"waypoint/errs"
	"waypoint/internal/git/checkout"
	"waypoint/internal/git/gittest"
	"waypoint/internal/git/remote"
	"waypoint/internal/need"
	"waypoint/test/must"
)

// bench checks commits of one repository out.
type bench struct {
	*testing.T
	repo  *gittest.Repository
	cache checkout.Cache
	url   string
	remote.Credentials
}

func newBench(t *testing.T) *bench {
	b := &bench{T: t, repo: gittest.New(t), cache: checkout.Cache{Dir: t.TempDir()}}
	b.url = b.repo.HTTP("user", "secret", nil)
	b.Credentials = remote.Credentials{Username: "user", Password: "secret"}
	return b
}

func (b *bench) request(commit string) checkout.Request {
	b.Helper()
	url, err := remote.ParseURL(b.url)
	must.NoError(b, err)
	return checkout.Request{URL: url, Credentials: b.Credentials, Commit: commit}
}

func (b *bench) open(req checkout.Request) (out *checkout.Checkout, dir string) {
	b.Helper()
	dir = b.TempDir()
	out, err := b.cache.Open(b.Context(), req, dir)
	must.NoError(b, err)
	b.Cleanup(out.Close)
	return out, dir
}

func (b *bench) has(dir, name, want string) {
	b.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
		b.Errorf("%s is %q, %v, want %q", name, got, err, want)
	}
}

func TestCommitIsCheckedOut(t *testing.T) {
	b := newBench(t)
	first := b.repo.Commit(map[string]string{"a": "1", "run": "#!/bin/sh"})
	must.NoError(t, os.Chmod(filepath.Join(b.repo.Dir, "run"), 0o700))
	second := b.repo.Commit(map[string]string{"a": "2"})
	b.repo.Commit(map[string]string{"a": "3"})
	for commit, want := range map[string]string{first: "1", second: "2"} {
		out, dir := b.open(b.request(commit))
		b.has(dir, "a", want)
		if out.Folder != dir {
			t.Errorf("the folder is %s, want %s", out.Folder, dir)
		}
		cmd := exec.Command("git", "rev-parse", "HEAD")
		cmd.Dir = dir
		if got, err := cmd.CombinedOutput(); strings.TrimSpace(string(got)) != commit {
			t.Errorf("git says %s, %v", got, err)
		}
	}
	_, dir := b.open(b.request(second))
	if info, err := os.Stat(filepath.Join(dir, "run")); err != nil || info.Mode()&0o100 == 0 {
		t.Errorf("the program is %v, %v", info, err)
	}
}

func TestSSHKeyAndPasswordAreInNoFileAndArgument(t *testing.T) {
	need.Programs(t, "ssh")
	t.Setenv("TMPDIR", t.TempDir())
	b := newBench(t)
	commit := b.repo.Commit(map[string]string{"a": "1"})
	b.open(b.request(commit))
	key := gittest.Key(t)
	url, hostKey := b.repo.SSH(key, true)
	b.url, b.Credentials = url, remote.Credentials{Key: key, HostKeys: []string{hostKey}}
	_, dir := b.open(b.request(commit))
	b.has(dir, "a", "1")
	for _, secret := range []string{"secret", strings.Split(key, "\n")[2]} {
		found, _ := exec.Command("grep", "-rlF", "-e", secret, b.cache.Dir, dir, os.TempDir()).Output()
		if len(found) > 0 {
			t.Errorf("%s has a secret", found)
		}
	}
	if left, err := filepath.Glob(filepath.Join(os.TempDir(), "waypoint-ssh-*")); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
	_, other := b.repo.SSH(key, true)
	b.HostKeys = []string{other}
	b.repo.Commit(map[string]string{"a": "2"})
	req := b.request(b.repo.Git("rev-parse", "HEAD"))
	if _, err := b.cache.Open(t.Context(), req, t.TempDir()); err == nil {
		t.Error("a server with another host key is believed")
	}
}

func TestOnlyChangesAreFetched(t *testing.T) {
	b := newBench(t)
	large := strings.Repeat("0123456789abcdef\n", 1<<16)
	b.open(b.request(b.repo.Commit(map[string]string{"large": large, "a": "1"})))
	before := b.size()
	b.open(b.request(b.repo.Commit(map[string]string{"a": "2"})))
	if grown := b.size() - before; grown > 64<<10 {
		t.Errorf("the second commit takes %d bytes", grown)
	}
}

func (b *bench) size() (size int64) {
	b.Helper()
	packs, err := filepath.Glob(filepath.Join(b.cache.Dir, "*", "objects", "*", "*"))
	must.NoError(b, err)
	for _, pack := range packs {
		info, err := os.Stat(pack)
		must.NoError(b, err)
		size += info.Size()
	}
	return size
}

func TestPathOfLargeRepository(t *testing.T) {
	b := newBench(t)
	commit := b.repo.Commit(map[string]string{"shop/web/a": "1", "other/b": "2", "c": "3"})
	req := b.request(commit)
	req.Path = "shop/web/"
	out, dir := b.open(req)
	b.has(out.Folder, "a", "1")
	b.has(dir, "other/b", "2") // the repository is small
	files := map[string]string{}
	for i := range 10_000 {
		files[fmt.Sprintf("many/%d/%d", i%100, i)] = ""
	}
	b.repo.TrackLFS("*.bin")
	files["shop/web/a.bin"], files["many/b.bin"] = "in LFS", "not needed"
	req.Commit = b.repo.Commit(files)
	out, dir = b.open(req)
	b.has(out.Folder, "a", "1")
	b.has(out.Folder, "a.bin", "in LFS")
	if objects, err := filepath.Glob(filepath.Join(b.cache.Dir, "*", "lfs", "objects", "*", "*", "*")); len(objects) != 1 {
		t.Errorf("fetched from LFS: %v, %v", objects, err)
	}
	b.has(dir, "c", "3")
	if _, err := os.Stat(filepath.Join(dir, "many")); !os.IsNotExist(err) {
		t.Errorf("all of a large repository is there: %v", err)
	}
	req.Path = "missing"
	if out, _ := b.open(req); out.Folder == "" {
		t.Error("no folder")
	}
}

func TestChangedFilesAreListed(t *testing.T) {
	b := newBench(t)
	first := b.repo.Commit(map[string]string{"shop/a": "1", "other": "1"})
	second := b.repo.Commit(map[string]string{"other": "2"})
	req := b.request(b.repo.Commit(map[string]string{"shop/ä b": "2"}))
	req.Path = "shop"
	out, _ := b.open(req)

	for previous, want := range map[string]string{first: "other,shop/ä b", second: "shop/ä b", req.Commit: ""} {
		if got, err := out.ChangedSince(t.Context(), previous); err != nil || strings.Join(got, ",") != want {
			t.Errorf("ChangedSince(%s) = %q, %v, want %q", previous, got, err, want)
		}
	}
	if got, err := out.ChangedSince(t.Context(), strings.Repeat("a", 40)); err == nil {
		t.Errorf("ChangedSince(a missing commit) = %q, want an error", got)
	}
}

func TestSubmodules(t *testing.T) {
	b := newBench(t)
	library := gittest.New(t)
	library.Commit(map[string]string{"lib": "1"})
	b.repo.Commit(nil)
	b.repo.Git("submodule", "add", "-q", library.HTTP("", "", nil), "vendor/lib")
	req := b.request(b.repo.Commit(nil))
	out, dir := b.open(req)
	if got := strings.Join(out.EmptySubmodules, ","); got != "vendor/lib" {
		t.Errorf("EmptySubmodules = %q, want vendor/lib", got)
	}
	if entries, err := os.ReadDir(filepath.Join(dir, "vendor/lib")); err != nil || len(entries) > 0 {
		t.Errorf("without submodules: %v, %v", entries, err)
	}
	req.Submodules = true
	_, dir = b.open(req)
	b.has(dir, "vendor/lib/lib", "1")

	t.Run("that read local files", func(t *testing.T) {
		b.repo.Git("-c", "protocol.file.allow=always", "submodule", "add", "-q", library.Dir, "vendor/local")
		req := b.request(b.repo.Commit(nil))
		req.Submodules = true
		if _, err := b.cache.Open(t.Context(), req, t.TempDir()); err == nil || !strings.Contains(err.Error(), "git submodule") {
			t.Errorf("%v", err)
		}
	})
}

func TestFailuresSayWhy(t *testing.T) {
	b := newBench(t)
	commit := b.repo.Commit(nil)
	var output bytes.Buffer
	for name, change := range map[string]func(*checkout.Request){
		"wrong password": func(r *checkout.Request) { r.Credentials.Password = "guess" },
		"no commit":      func(r *checkout.Request) { r.Commit = strings.Repeat("a", 40) },
		"an option":      func(r *checkout.Request) { r.Commit = "--upload-pack=id" },
	} {
		req := b.request(commit)
		req.Output = &output
		change(&req)
		_, err := b.cache.Open(t.Context(), req, t.TempDir())
		if !errs.Is(err, errs.Invalid) || strings.Contains(err.Error(), "guess") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if text := output.String(); text == "" || strings.Contains(text, "guess") {
		t.Errorf("git's messages are %s", text)
	}
	b.open(b.request(commit)) // the cache still works
}

func TestCacheIsBounded(t *testing.T) {
	b := newBench(t)
	b.cache.MaxBytes = 1
	out, dir := b.open(b.request(b.repo.Commit(map[string]string{"a": "1"})))
	other := newBench(t)
	other.cache = b.cache
	other.open(other.request(other.repo.Commit(map[string]string{"a": "2"})))
	cached := func() int {
		t.Helper()
		ready, err := filepath.Glob(filepath.Join(b.cache.Dir, "*", "ready"))
		must.NoError(t, err)
		return len(ready)
	}
	if got := cached(); got != 2 {
		t.Errorf("%d repositories are cached while both are in use", got)
	}
	must.NoError(t, os.RemoveAll(dir))
	out.Close()
	third := newBench(t)
	third.cache = b.cache
	third.open(third.request(third.repo.Commit(nil)))
	if got := cached(); got != 2 {
		t.Errorf("%d repositories are cached, want the two that are in use", got)
	}
}

func TestConcurrentJobs(t *testing.T) {
	b := newBench(t)
	var commits []string
	for i := range 4 {
		commits = append(commits, b.repo.Commit(map[string]string{"a": fmt.Sprint(i)}))
	}
	var all sync.WaitGroup
	for i, commit := range commits {
		dir, req := t.TempDir(), b.request(commit)
		all.Go(func() {
			out, err := b.cache.Open(t.Context(), req, dir)
			if err != nil {
				t.Error(err)
				return
			}
			b.has(dir, "a", fmt.Sprint(i))
			out.Close()
		})
	}
	all.Wait()
}
