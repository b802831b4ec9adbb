package store_test

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/upload"
	"waypoint/internal/upload/store"
	"waypoint/test/must"
)

func open(t *testing.T, dir string, change func(*store.Config)) *store.Store {
	t.Helper()
	cfg := store.Config{Dir: dir, InUse: func(string) bool { return false }, KeepFree: 1}
	if change != nil {
		change(&cfg)
	}
	s, err := store.Open(cfg)
	must.NoError(t, err)
	return s
}

// manifest returns files whose names are their contents.
func manifest(contents ...string) (files []*uploadpb.File) {
	for i, content := range contents {
		sum := sha256.Sum256([]byte(content))
		files = append(files, &uploadpb.File{Path: strings.Repeat("f", i+1), Size: uint64(len(content)), Sha256: sum[:]})
	}
	return files
}

// put stores files and returns the contents that were missing.
func put(s *store.Store, contents ...string) (id, sent string, err error) {
	draft, err := s.Receive(manifest(contents...))
	if err != nil {
		return "", "", err
	}
	defer draft.Close()
	for _, i := range draft.Missing {
		sent += contents[i]
	}
	id, err = draft.Complete(strings.NewReader(sent))
	return id, sent, err
}

func mustPut(t *testing.T, s *store.Store, contents ...string) (id, sent string) {
	t.Helper()
	id, sent, err := put(s, contents...)
	must.NoError(t, err)
	return id, sent
}

func contents(t *testing.T, s *store.Store, id string) string {
	t.Helper()
	archive, err := s.Open(id)
	must.NoError(t, err)
	defer archive.Close()
	var each bytes.Buffer
	for i := range archive.Files {
		content, err := archive.Open(i)
		must.NoError(t, err)
		must.NoError(t, upload.Copy(&each, content, archive.Files[i]))
	}
	all, err := io.ReadAll(archive.Contents())
	if err != nil || string(all) != each.String() {
		t.Errorf("together %q, one by one %q: %v", all, each.String(), err)
	}
	return string(all)
}

func TestKnownContentsAreNotSentAgain(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, nil)
	first, sent := mustPut(t, s, "one ", "", "two ", "one ")
	if sent != "one two " {
		t.Errorf("of the first folder, %q is sent", sent)
	}
	s = open(t, dir, nil) // as after a restart of the node
	second, sent := mustPut(t, s, "two ", "three ", "three ")
	if sent != "three " {
		t.Errorf("of the second folder, %q is sent", sent)
	}
	if again, sent := mustPut(t, s, "one ", "", "two ", "one "); again != first || sent != "" {
		t.Errorf("the same folder again is %s, and %q is sent", again, sent)
	}
	for id, want := range map[string]string{first: "one two one ", second: "two three three "} {
		if got := contents(t, s, id); got != want {
			t.Errorf("%s has %q, want %q", id, got, want)
		}
		if info, err := os.Stat(filepath.Join(dir, id)); err != nil || info.Mode() != 0o600 {
			t.Errorf("the file's mode is %v, %v", info.Mode(), err)
		}
	}
}

func TestFailedTransferLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, func(c *store.Config) { c.MaxBytes = 10 })
	for sent, kind := range map[string]errs.Kind{"12345": errs.Unavailable, "12345x": errs.Conflict} {
		draft, err := s.Receive(manifest("123456"))
		must.NoError(t, err)
		if _, err := draft.Complete(strings.NewReader(sent)); !errs.Is(err, kind) {
			t.Errorf("%s: %v", sent, err)
		}
		draft.Close()
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Errorf("left: %v, %v", entries, err)
	}
	must.NoError(t, os.WriteFile(filepath.Join(dir, "tmp-1"), make([]byte, 10), 0o600))
	mustPut(t, open(t, dir, nil), "x")
	if _, err := os.Stat(filepath.Join(dir, "tmp-1")); !os.IsNotExist(err) {
		t.Errorf("what a stopped node was receiving is left: %v", err)
	}
}

func TestDamagedFolderIsReplaced(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, nil)
	id, _ := mustPut(t, s, "content")
	path := filepath.Join(dir, id)
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	damage := func(text []byte) {
		t.Helper()
		must.NoError(t, os.WriteFile(path, text, 0o600))
	}
	damage(append(text[:len(text)-1:len(text)-1], 'x'))
	if _, _, err := put(s, "content", "more"); !errs.Is(err, errs.Unavailable) {
		t.Errorf("with a damaged content: %v", err)
	}
	if _, sent := mustPut(t, s, "content", "more"); sent != "contentmore" {
		t.Errorf("after that, %q is sent", sent)
	}
	damage(nil)
	if _, sent := mustPut(t, s, "content", "other"); sent != "other" {
		t.Errorf("with a damaged manifest beside a good folder, %q is sent", sent)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the damaged folder is left: %v", err)
	}
}

func TestRoomIsLimited(t *testing.T) {
	dir, needed := t.TempDir(), []string{}
	inUse := func(id string) bool { return slices.Contains(needed, id) }
	s := open(t, dir, func(c *store.Config) { c.MaxBytes, c.Recent, c.InUse = 900, time.Hour, inUse })
	age := func(id string, by time.Duration) {
		t.Helper()
		at := time.Now().Add(-by)
		must.NoError(t, os.Chtimes(filepath.Join(dir, id), at, at))
	}
	exists := func(id string) bool { _, err := os.Stat(filepath.Join(dir, id)); return err == nil }
	large := func(char string) string { return strings.Repeat(char, 300) }

	a, _ := mustPut(t, s, large("a"))
	b, _ := mustPut(t, s, large("b"))
	if _, _, err := put(s, large("c")); !errs.Is(err, errs.Exhausted) {
		t.Errorf("recent folders are deleted: %v", err)
	}
	age(a, 3*time.Hour)
	age(b, 2*time.Hour)
	needed = []string{a}
	c, _ := mustPut(t, s, large("c"))
	if !exists(a) || exists(b) || !exists(c) {
		t.Errorf("left: a %v, b %v, c %v; want that which a job needs and the newest", exists(a), exists(b), exists(c))
	}
	needed = nil
	age(c, 25*time.Hour)
	mustPut(t, s, "x")
	if !exists(a) || exists(c) {
		t.Errorf("left: a %v, c %v; want the one that has not expired", exists(a), exists(c))
	}
	s = open(t, dir, func(c *store.Config) { c.KeepFree = 1 << 60 })
	if _, _, err := put(s, "y"); !errs.Is(err, errs.Exhausted) {
		t.Errorf("the disk is filled: %v", err)
	}
}

func TestOpenChecksTheID(t *testing.T) {
	s := open(t, t.TempDir(), nil)
	if _, err := s.Open("../store_test.go"); !errs.Is(err, errs.Invalid) {
		t.Errorf("a path: %v", err)
	}
	if _, err := s.Open(strings.Repeat("0", 64)); !errs.Is(err, errs.NotFound) {
		t.Errorf("an unknown ID: %v", err)
	}
}

func TestLinksAndEmptyFoldersHaveNoContent(t *testing.T) {
	s := open(t, t.TempDir(), nil)
	files := append(manifest("one"),
		&uploadpb.File{Path: "link", Kind: uploadpb.Kind_KIND_LINK, Target: "f"},
		&uploadpb.File{Path: "folder", Kind: uploadpb.Kind_KIND_FOLDER})
	draft, err := s.Receive(files)
	must.NoError(t, err)
	defer draft.Close()
	if _, err := draft.Complete(strings.NewReader("one")); err != nil {
		t.Error(err)
	}
}
