package folder_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/internal/git/gittest"
	"waypoint/internal/upload/folder"
	"waypoint/test/must"
)

// newHome lets Git and the test use an empty home, and returns it.
func newHome(t *testing.T, files map[string]string) string {
	t.Helper()
	home := fill(t, files)
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	return home
}

func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", append([]string{"-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "protocol.file.allow=always"}, args...)...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("git %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// TestWhatGitLeavesOutStays compares what is sent with what Git itself would add.
func TestWhatGitLeavesOutStays(t *testing.T) {
	tree := map[string]string{".gitignore": "", ".env": "", "secret": "", "d/.env": "", "d/secret": "", "d/x": "", "X": ""}
	for name, c := range map[string]struct {
		home  map[string]string
		files map[string]string // in addition to tree
	}{
		"byte-order mark":            {nil, map[string]string{".gitignore": "\ufeff.env\r\nsecret\r\n"}},
		"only in this clone":         {nil, map[string]string{".git/info/exclude": ".env\n/secret"}},
		"the user's own":             {map[string]string{".config/git/ignore": ".env\n/d/secret"}, nil},
		"another file of the user":   {map[string]string{".gitconfig": "[core]\n\texcludesFile = ~/.ignored # all\n", ".ignored": "secret"}, nil},
		"of this repository":         {nil, map[string]string{".git/config": "[core]\nexcludesfile = d/list\n", "d/list": "\ufeffsecret"}},
		"the nearest file decides":   {map[string]string{".config/git/ignore": "*"}, map[string]string{".git/info/exclude": "!*\n.env", "d/.gitignore": "!.env"}},
		"upper and lower case alike": {nil, map[string]string{".gitignore": "x\n.ENV", ".git/config": "[core]\nignoreCase = true\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			newHome(t, c.home)
			dir := fill(t, tree)
			git(t, dir, "init", "-q")
			for name, content := range c.files {
				must.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
			}
			for _, project := range []string{dir, filepath.Join(dir, "d")} {
				want := strings.Fields(git(t, project, "ls-files", "--others", "--exclude-standard"))
				slices.Sort(want)
				if got := names(read(t, project)); got != strings.Join(want, " ") {
					t.Errorf("sends %s\nwant  %s", got, want)
				}
			}
			path := os.Getenv("PATH")
			t.Setenv("PATH", t.TempDir())
			without := names(read(t, dir))
			t.Setenv("PATH", path)
			if name != "upper and lower case alike" && without != names(read(t, dir)) {
				t.Errorf("sends %s if Git is not installed", without)
			}
		})
	}
}

// TestOtherRepositoriesInTheFolder: a submodule and a worktree keep their own patterns elsewhere.
func TestOtherRepositoriesInTheFolder(t *testing.T) {
	newHome(t, map[string]string{".config/git/ignore": "*.key"})
	library, dir := fill(t, map[string]string{"a": ""}), fill(t, map[string]string{".gitignore": ".env"})
	for _, repo := range []string{library, dir} {
		git(t, repo, "init", "-q")
		git(t, repo, "add", ".")
		git(t, repo, "commit", "-q", "-m", "a")
	}
	git(t, dir, "submodule", "--quiet", "add", library, "lib")
	tree := filepath.Join(t.TempDir(), "tree")
	git(t, dir, "worktree", "add", "-q", tree)
	for file, content := range map[string]string{
		".git/modules/lib/info/exclude": "secret", ".git/info/exclude": "/private", "lib/secret": "", "lib/.env": "", "lib/a.key": "", "lib/private": "", "private": "",
		tree + "/private": "", tree + "/.env": "", tree + "/b": "",
	} {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		must.NoError(t, os.WriteFile(file, []byte(content), 0o600))
	}
	if got, want := names(read(t, dir)), ".gitignore .gitmodules lib/a lib/private"; got != want {
		t.Errorf("sends %s, want %s", got, want)
	}
	if got, want := names(read(t, tree)), ".gitignore b"; got != want {
		t.Errorf("sends %s of a worktree, want %s", got, want)
	}
}

func TestUnreadablePatternsSendNothing(t *testing.T) {
	newHome(t, nil)
	for _, file := range []string{".gitignore", "d/.gitignore", ".dockerignore"} {
		dir := fill(t, map[string]string{"d/.env": "", file: "\xff\xfe.\x00e\x00n\x00v\x00"})
		if _, err := folder.Read(t.Context(), dir); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%s in UTF-16: %v", file, err)
		}
	}
}

func TestPointersOfLFSAreNotSent(t *testing.T) {
	newHome(t, nil)
	dir := fill(t, map[string]string{"example": gittest.Pointer, "lib/.gitattributes": "*.bin filter=lfs", "lib/a.bin": strings.ReplaceAll(gittest.Pointer, "\n", "\r\n")})
	refused := func(want string) {
		t.Helper()
		if _, err := folder.Read(t.Context(), dir); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	refused(`"example" and 1 other file are only Git LFS pointers`) // as in an archive
	git(t, dir, "init", "-q")
	git(t, filepath.Join(dir, "lib"), "init", "-q")
	refused(`"lib/a.bin" is only a Git LFS pointer`)
	must.NoError(t, os.WriteFile(filepath.Join(dir, ".dockerignore"), []byte("lib/a.bin"), 0o600))
	read(t, dir)
}

func TestPatternsAsEditorsSaveThem(t *testing.T) {
	newHome(t, nil)
	for _, file := range []string{".gitignore", ".dockerignore"} {
		for _, patterns := range []string{"a\rü\r", "\ufeffa\r\n\ufeffü\r\n", "# f\xfcr alle\na\nü"} {
			if got := names(read(t, fill(t, map[string]string{"a": "", "ü": "", file: patterns}))); got != file {
				t.Errorf("%s with %q: sent %s", file, patterns, got)
			}
		}
		_, err := folder.Read(t.Context(), fill(t, map[string]string{"ü": "", file: "a\n\xfc\n"}))
		if err == nil || !strings.Contains(err.Error(), file+": line 2 is not UTF-8") {
			t.Errorf("%s in Latin-1: %v", file, err)
		}
	}
	if got := names(read(t, fill(t, map[string]string{"Icon\r": "", ".gitignore": "Icon\r\r\n"}))); got != ".gitignore" {
		t.Errorf("sent %q", got)
	}
}

func TestHomeIsSentWithoutTokensAndState(t *testing.T) {
	t.Setenv("XDG_STATE_HOME", "")
	home := newHome(t, map[string]string{".config/waypoint/contexts/a.json": "", ".local/state/waypoint/a": "", "waypoint/a": ""})
	if got := names(read(t, home)); strings.Count(got, "waypoint") != 1 || !strings.Contains(got, "waypoint/a") {
		t.Errorf("sent %s", got)
	}
}
