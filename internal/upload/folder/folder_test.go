package folder_test

import (
	"bytes"
	"crypto/sha256"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/internal/upload"
	"waypoint/internal/upload/folder"
	"waypoint/test/must"
)

// fill writes files; names that end with "/" are folders, contents that begin with "->" links.
func fill(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for name, content := range files {
		path := filepath.Join(dir, name)
		must.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		var err error
		if target, isLink := strings.CutPrefix(content, "->"); isLink {
			err = os.Symlink(target, path)
		} else if strings.HasSuffix(name, "/") {
			err = os.MkdirAll(path, 0o700)
		} else {
			err = os.WriteFile(path, []byte(content), 0o600)
		}
		must.NoError(t, err)
	}
	return dir
}

func read(t *testing.T, dir string) *folder.Folder {
	t.Helper()
	f, err := folder.Read(t.Context(), dir)
	must.NoError(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

func names(f *folder.Folder) string {
	var all []string
	for _, file := range f.Files {
		all = append(all, file.GetPath())
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestIgnoredFilesStay(t *testing.T) {
	for _, c := range []struct {
		name, want string
		files      map[string]string
	}{
		{"without rules", "a b/c empty", map[string]string{"a": "", "b/c": "", "empty/": "", ".git/HEAD": "", "b/.git": ""}},
		{"git", ".gitignore a b/.gitignore b/keep.log b/x c", map[string]string{
			".gitignore": "*.log\n/b/tmp\nnode_modules/\n", "a": "", "a.log": "", "b/.gitignore": "!keep.log", "b/keep.log": "", "b/d.log": "",
			"b/tmp/x": "", "b/x": "", "node_modules/m/index.js": "", "c/e.log": "",
		}},
		{"docker", ".dockerignore Dockerfile b/Dockerfile.dev b/c", map[string]string{
			".dockerignore": "*\n!b/c\n", "a": "", "Dockerfile": "", "b/Dockerfile.dev": "", "b/c": "", "b/d": "", "e/f": "",
		}},
		{"docker keeps what git ignores", ".dockerignore .gitignore dist/app", map[string]string{
			".dockerignore": "!dist/app", ".gitignore": "/dist", "dist/app": "", "dist/other": "",
		}},
		{"the project file and its variables", ".dockerignore prod.auto.wpvars waypoint.hcl", map[string]string{
			".dockerignore": "*", ".gitignore": "*.wpvars", "waypoint.hcl": "", "prod.auto.wpvars": "", "x": "",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := names(read(t, fill(t, c.files))); got != c.want {
				t.Errorf("sends %s\nwant  %s", got, c.want)
			}
		})
	}
}

func TestNeededFilesAreSentAlthoughIgnored(t *testing.T) {
	dir := fill(t, map[string]string{".gitignore": "secrets/\n", ".dockerignore": ".env\n", ".env": "", "secrets/db": "", "secrets/other": ""})
	f, err := folder.Read(t.Context(), dir, filepath.Join(dir, ".env"), filepath.Join(dir, "secrets/db"), filepath.Join(dir, ".gitignore"), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if all, needed := names(f), strings.Join(f.Needed, " "); needed != ".env secrets/db" || !strings.Contains(all, "secrets/db") || strings.Contains(all, "other") {
		t.Errorf("sent %s, of which ignored: %s", all, needed)
	}
}

func TestRulesOfTheRepositoryCount(t *testing.T) {
	dir := fill(t, map[string]string{
		".gitignore": "*.log\n/shop/web/bin\n/shop/\n", "shop/web/a": "", "shop/web/a.log": "", "shop/web/tracked.log": "", "shop/web/bin/x": "",
		"shop/web/bin/tracked": "", "shop/.gitignore": "web/b", "shop/web/b": "",
	})
	for _, args := range [][]string{{"init", "-q"}, {"add", "-f", "shop/web/tracked.log", "shop/web/bin/tracked"}} {
		cmd := exec.Command("git", args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	if got, want := names(read(t, filepath.Join(dir, "shop/web"))), "a bin/tracked tracked.log"; got != want {
		t.Errorf("sends %s, want %s", got, want)
	}
}

func TestFolderArrivesAsItWas(t *testing.T) {
	dir := fill(t, map[string]string{"a": "text", "d/e/run": "#!/bin/sh", "empty/": "", "d/up": "->../a", "gone": "->d/missing", "d/here": "->."})
	must.NoError(t, os.Chmod(filepath.Join(dir, "d/e/run"), 0o711))
	old := time.Date(2020, 1, 2, 3, 4, 5, 678, time.UTC)
	must.NoError(t, os.Chtimes(filepath.Join(dir, "a"), old, old))
	sent, to := read(t, dir), t.TempDir()
	must.NoError(t, folder.Write(to, sent.Files, contents(t, sent)))
	arrived := read(t, to)
	if upload.ID(arrived.Files) != upload.ID(sent.Files) {
		t.Errorf("sent %v\narrived %v", sent.Files, arrived.Files)
	}
	info, err := os.Stat(filepath.Join(to, "d/e/run"))
	if err != nil || info.Mode().Perm()&0o100 == 0 {
		t.Errorf("the program is %v, %v", info.Mode(), err)
	}
}

func contents(t *testing.T, f *folder.Folder) io.Reader {
	t.Helper()
	var all bytes.Buffer
	for i, file := range f.Files {
		if len(file.GetSha256()) == 0 {
			continue
		}
		content, err := f.Open(i)
		must.NoError(t, err)
		if _, err := all.ReadFrom(content); err != nil {
			t.Fatal(err)
		}
		content.Close()
	}
	return &all
}

func TestWhatCannotBeSentIsNamed(t *testing.T) {
	outside := fill(t, map[string]string{"secret": "x"})
	for name, c := range map[string]struct {
		files map[string]string
		path  string
	}{
		"link up":            {map[string]string{"a/b": "->../../c"}, "a/b"},
		"absolute link":      {map[string]string{"l": "->" + outside}, "l"},
		"link through links": {map[string]string{"here": "->.", "l": "->here/.."}, "l"},
		"loop":               {map[string]string{"l": "->m", "m": "->l"}, "l"},
		"control character":  {map[string]string{"a\nb": ""}, `a\nb`},
		"not UTF-8":          {map[string]string{"a\xff": ""}, `a\xff`},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := folder.Read(t.Context(), fill(t, c.files))
			if !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), c.path) || !strings.Contains(err.Error(), ".dockerignore") {
				t.Errorf("%v", err)
			}
		})
	}
	t.Run("pipe", func(t *testing.T) {
		dir := t.TempDir()
		must.NoError(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
		if _, err := folder.Read(t.Context(), dir); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), "pipe") {
			t.Errorf("%v", err)
		}
	})
	t.Run("too large", func(t *testing.T) {
		dir := fill(t, map[string]string{"a": "x", "data/big": ""})
		must.NoError(t, os.Truncate(filepath.Join(dir, "data/big"), upload.MaxBytes))
		if _, err := folder.Read(t.Context(), dir); !errs.Is(err, errs.Exhausted) || !strings.Contains(err.Error(), `"data"`) {
			t.Errorf("%v", err)
		}
	})
}

// A hostile node or client cannot make a runner write outside of the folder, even if nobody
// has checked the manifest.
func TestNothingIsWrittenOutside(t *testing.T) {
	empty := sha256.Sum256(nil)
	file := func(path string) *uploadpb.File { return &uploadpb.File{Path: path, Sha256: empty[:]} }
	link := func(path, target string) *uploadpb.File {
		return &uploadpb.File{Path: path, Kind: uploadpb.Kind_KIND_LINK, Target: target}
	}
	for name, files := range map[string][]*uploadpb.File{
		"above":          {file("../evil")},
		"absolute":       {file("/evil")},
		"twice":          {file("a"), file("a")},
		"link out":       {link("l", "../..")},
		"chain":          {link("here", "."), link("l", "here/..")},
		"folder outside": {{Path: "../evil", Kind: uploadpb.Kind_KIND_FOLDER}},
		"below a link":   {link("l", ".."), link("l/evil", "x")},
	} {
		t.Run(name, func(t *testing.T) {
			parent := t.TempDir()
			dir := filepath.Join(parent, "in")
			must.NoError(t, os.Mkdir(dir, 0o700))
			if err := folder.Write(dir, files, strings.NewReader("")); err == nil {
				t.Error("it is accepted")
			}
			if _, err := os.Lstat(filepath.Join(parent, "evil")); !os.IsNotExist(err) {
				t.Errorf("a file was written outside: %v", err)
			}
		})
	}
}
