package ignore

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

// TestPatternsMeanWhatTheyMeanToGit compares random .gitignore files with the installed Git.
func TestPatternsMeanWhatTheyMeanToGit(t *testing.T) {
	t.Run("case counts", func(t *testing.T) { compareWithGit(t, false) })
	t.Run("case does not count", func(t *testing.T) { compareWithGit(t, true) })
}

func compareWithGit(t *testing.T, foldCase bool) {
	const seed, files = 1, 100
	random := rand.New(rand.NewPCG(seed, seed))
	paths := []string{"a", "b", "ab", "A", "aB", "a.b", " ", "a ", "d/", "d/a", "d/b", "d/a b", "d/d/", "d/d/a", "d/d/d/", "d/d/d/ab", "]", "[a", `a\`, "*", "!a", "#a", "-"}
	repo := t.TempDir()
	git(t, repo, nil, "init", "-q")
	var asked bytes.Buffer
	rules := make([]Rules, files)
	for i := range rules {
		text := randomPatterns(random)
		rules[i] = ParseGit(text, foldCase)
		folder := filepath.Join(repo, fmt.Sprint(i))
		must.NoError(t, os.MkdirAll(filepath.Join(folder, "d/d/d"), 0o700))
		must.NoError(t, os.WriteFile(filepath.Join(folder, ".gitignore"), []byte(text), 0o600))
		for _, path := range paths {
			fmt.Fprintf(&asked, "%d/%s\x00", i, strings.TrimSuffix(path, "/"))
		}
	}
	answers := strings.Split(git(t, repo, &asked, "-c", "core.excludesFile=", "-c", fmt.Sprintf("core.ignoreCase=%v", foldCase), "check-ignore", "--no-index", "--stdin", "-z", "--verbose", "--non-matching"), "\x00")
	for i := range rules {
		for _, path := range paths {
			pattern := answers[2] // after its file and line
			answers = answers[4:]
			want := pattern != "" && pattern[0] != '!'
			if got := ignored(rules[i], path); got != want {
				text, _ := os.ReadFile(filepath.Join(repo, fmt.Sprint(i), ".gitignore"))
				t.Errorf("%q ignores %q: %v, with Git %v", text, path, got, want)
			}
		}
	}
}

// ignored decides about a path and the folders above it.
func ignored(rules Rules, path string) bool {
	name, isFolder := strings.CutSuffix(path, "/")
	for i := range name {
		if name[i] == '/' && rules.Match(name[:i], true) == Ignored {
			return true
		}
	}
	return rules.Match(name, isFolder) == Ignored
}

func randomPatterns(random *rand.Rand) string {
	parts := []string{"a", "b", "d", "d", "*", "*", "**", "?", "/", "/", "/", "/**/", "[ab]", "[A-B]", "[!a]", "[^a-c]", "[]a]", "[a", "[[:alpha:]]", `[\]]`, "[b-a]", " ", `\`, "!", "#", "\r", "\t", "é", ".", "-", "]"}
	starts := []string{"", "", "", "\ufeff", "!", "#", "/", "**/", `\`}
	ends := []string{"\n", "\n", "\n", "\r\n", " \n", "/\n", "/**\n", "", `\ ` + "\n"}
	var b strings.Builder
	for range 1 + random.IntN(3) {
		b.WriteString(starts[random.IntN(len(starts))])
		for range random.IntN(5) {
			b.WriteString(parts[random.IntN(len(parts))])
		}
		b.WriteString(ends[random.IntN(len(ends))])
	}
	return b.String()
}

func git(t *testing.T, dir string, stdin *bytes.Buffer, args ...string) string {
	t.Helper()
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	if stdin != nil {
		cmd.Stdin = stdin
	}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("git %s: %v", args, err)
	}
	return string(out)
}
