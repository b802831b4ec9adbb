package imports

import (
	"go/ast"
	"go/token"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// internalWord matches the code's names for the parts of a backup. Users read "backup", "version" or "the cluster's
	// state" instead.
	internalWord = regexp.MustCompile(`(?i)checkpoint|snapshot|recipe|manifest`)
	// releasedName matches the commands, flags and files that have such a word in their names.
	releasedName = regexp.MustCompile(`volume snapshots|volume delete-snapshot|operator snapshot|\.snapshot|-checkpoint|-manifest`)
	// technicalTerm matches what a guide may have all the same: the target of a link, btrfs's own term, and the name of a
	// directory in a store.
	technicalTerm = regexp.MustCompile("]\\([^)]*\\)|btrfs snapshot|[`/]snapshots`")
)

const otherWords = `write "backup", "version" or "the cluster's state"`

// filesWithInternalWords returns the files that may use these words, by the beginnings of their paths, with the reasons.
func filesWithInternalWords() map[string]string {
	return map[string]string{
		"command/daemon/server":       "Raft's snapshots",
		"command/operator/keyring.go": "Raft's snapshots",
		"command/operator/members.go": "Raft's snapshots",
		"command/operator/snapshot":   "Raft's snapshots",
		"command/volume_snapshot":     `the released commands "volume snapshots" and "volume delete-snapshot"`,
	}
}

func mayUseInternalWords(path string) bool {
	for prefix := range filesWithInternalWords() {
		if strings.HasPrefix(path, prefix) {
			return true
		}
	}
	return false
}

func findInternalWord(text string) string {
	return internalWord.FindString(releasedName.ReplaceAllString(text, ""))
}

func TestGuidesCallBackupsBackups(t *testing.T) {
	pages, err := filepath.Glob(filepath.Join(root, "docs/guides/*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("found no guides: %v", err)
	}
	for _, name := range []string{"README.md", "docs/tutorial.md"} {
		pages = append(pages, filepath.Join(root, name))
	}
	for _, page := range pages {
		for i, line := range strings.Split(readPage(t, page), "\n") {
			if word := findInternalWord(technicalTerm.ReplaceAllString(line, "")); word != "" {
				t.Errorf("%s:%d: users do not know the word %q: %s", page, i+1, word, otherWords)
			}
		}
	}
}

// wordsOfCommands checks the help and the messages of the command line. A string without a space is a name.
func wordsOfCommands(t *testing.T, all []source) {
	t.Helper()
	for _, s := range all {
		if s.test || !strings.HasPrefix(s.name, "command/") || mayUseInternalWords(s.name) {
			continue
		}
		ast.Inspect(s.tree, func(n ast.Node) bool {
			literal, ok := n.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING || !strings.Contains(literal.Value, " ") {
				return true
			}
			if word := findInternalWord(literal.Value); word != "" {
				t.Errorf("%s: users do not know the word %q: %s", s.at(n), word, otherWords)
			}
			return true
		})
	}
}
