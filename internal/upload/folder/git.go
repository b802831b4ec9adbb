package folder

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"waypoint/errs"
	"waypoint/internal/ignore"
	"waypoint/internal/textfile"
)

// gitRules are the patterns of one file, which match paths relative to the folder that the file is for. To get such
// a path from a path relative to the project's folder, remove the prefix cut and put add in front.
type gitRules struct {
	ignore.Rules
	cut, add string
}

// gitSettings are the settings of Git that decide how and where it reads patterns.
type gitSettings struct {
	userFiles []string // the user's own patterns, for all repositories
	foldCase  bool     // file names that differ only in case are the same
}

// readAbove returns the rules of Git that begin above the project's folder, the weakest first:
// the user's own, those that only this clone has, and the .gitignore files from the repository's
// root down. A folder that is in no repository counts as one.
func (s gitSettings) readAbove(dir string) ([]gitRules, error) {
	root, add := dir, ""
	for !isRoot(root) {
		parent := filepath.Dir(root)
		if parent == root {
			root, add = dir, ""
			break
		}
		root, add = parent, filepath.Base(root)+"/"+add
	}
	var all []gitRules
	read := func(file, add string) (err error) {
		all, err = s.add(all, file, os.ReadFile, gitRules{add: add})
		return err
	}
	for _, file := range s.userFiles {
		if !filepath.IsAbs(file) {
			file = filepath.Join(root, file)
		}
		if err := read(file, add); err != nil && !errors.Is(err, fs.ErrPermission) { // Git also goes on without it
			return nil, err
		}
	}
	if err := read(excludeFile(root), add); err != nil {
		return nil, err
	}
	for folder := root; add != ""; {
		if err := read(filepath.Join(folder, gitIgnore), add); err != nil {
			return nil, err
		}
		next, rest, _ := strings.Cut(add, "/")
		folder = filepath.Join(folder, next)
		add = rest
	}
	return all, nil
}

// add appends the patterns of a file to all. The prefixes in to say which folder the patterns are for.
func (s gitSettings) add(
	all []gitRules, file string, read func(string) ([]byte, error), to gitRules,
) ([]gitRules, error) {
	text, err := readPatterns(file, read)
	to.Rules = ignore.ParseGit(text, s.foldCase)
	if len(to.Rules) > 0 {
		all = append(all, to)
	}
	return all, err
}

// readPatterns reads a file with patterns, and returns "" if the file does not exist. A file that cannot be read is
// an error, because otherwise the files that it leaves out would be sent.
func readPatterns(file string, read func(string) ([]byte, error)) (string, error) {
	text, err := read(file)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return "", nil
	case err != nil:
		return "", errs.New(errs.Invalid, "read what must not be sent: %w", err)
	case bytes.IndexByte(text, 0) >= 0:
		return "", errs.New(errs.Invalid,
			"%s is not in UTF-8, so neither Git nor Docker understands its patterns, and nothing was sent: "+
				"save it as UTF-8",
			file)
	}
	if text, err = textfile.Normalize(text); err == nil {
		// Comments may be in any encoding.
		err = textfile.Check(regexp.MustCompile(`(?m)^#.*`).ReplaceAll(text, nil))
	}
	if err != nil {
		return "", errs.New(errs.Invalid, "nothing was sent: %s: %w", file, err)
	}
	// Git removes one "\r" from each line, and the pattern for icons of macOS ends with another.
	return strings.ReplaceAll(string(text), "\n", "\r\n"), nil
}

// isRoot reports whether a folder is the root of a repository's files. Worktrees and submodules
// have a file with the path of the repository. Git ignores an empty folder of that name.
func isRoot(dir string) bool {
	info, err := os.Stat(filepath.Join(dir, gitFolder))
	if err != nil || !info.IsDir() {
		return err == nil
	}
	_, err = os.Lstat(filepath.Join(dir, gitFolder, "HEAD"))
	return err == nil
}

// excludeFile returns the path of the patterns that only this clone of a repository has. All its
// worktrees share them.
func excludeFile(root string) string {
	dir := filepath.Join(root, gitFolder)
	dir = follow(dir, "gitdir:", dir)
	return filepath.Join(follow(filepath.Join(dir, "commondir"), "", dir), "info", "exclude")
}

// follow returns the folder that a file names after a prefix. If the file cannot be read, it returns otherwise.
func follow(file, prefix, otherwise string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		return otherwise
	}
	to := strings.TrimSpace(strings.TrimPrefix(string(text), prefix))
	if filepath.IsAbs(to) {
		return to
	}
	return filepath.Join(filepath.Dir(file), to)
}

// readSettings asks Git for its settings in a folder, or looks for them itself if it is not
// installed.
func readSettings(dir string) gitSettings {
	home, _ := os.UserHomeDir()
	folder := filepath.Join(cmp.Or(os.Getenv("XDG_CONFIG_HOME"), filepath.Join(home, ".config")), "git")
	s := gitSettings{userFiles: []string{filepath.Join(folder, "ignore")}}
	out, err := runGit(dir, "config", "-z", "--type=path", "--get-regexp", `^core\.(excludesfile|ignorecase)$`)
	if errors.Is(err, exec.ErrNotFound) {
		configs := []string{
			filepath.Join(folder, "config"),
			filepath.Join(home, ".gitconfig"),
			filepath.Join(dir, gitFolder, "config"),
		}
		for _, file := range configs {
			s.userFiles = append(s.userFiles, findExcludesFiles(file, home)...)
		}
	}
	for entry := range strings.SplitSeq(out, "\x00") {
		switch key, value, _ := strings.Cut(entry, "\n"); key {
		case "core.excludesfile":
			s.userFiles = []string{value}
		case "core.ignorecase":
			s.foldCase = slices.Contains([]string{"true", "yes", "on", "1"}, strings.ToLower(value))
		}
	}
	return s
}

// findExcludesFiles returns the files with the user's own patterns that a configuration of Git
// names itself, without what it includes.
func findExcludesFiles(config, home string) (files []string) {
	text, err := os.ReadFile(config)
	if err != nil {
		return nil
	}
	setting := regexp.MustCompile(`(?im)^\s*(?:\[core\]\s*)?excludesfile\s*=\s*"?([^"#;\r\n]*[^"#;\s])`)
	for _, found := range setting.FindAllSubmatch(text, -1) {
		file := string(found[1])
		if below, ok := strings.CutPrefix(file, "~/"); ok {
			file = filepath.Join(home, below)
		}
		files = append(files, file)
	}
	return files
}

// trackedAlthoughIgnored asks Git, if it is installed, for the files that a clone would have.
func trackedAlthoughIgnored(dir string) map[string]bool {
	out, err := runGit(dir, "ls-files", "-z", "--cached", "--ignored", "--exclude-standard")
	if err != nil {
		return nil // not in a repository
	}
	tracked := map[string]bool{}
	for name := range strings.SplitSeq(strings.TrimSuffix(out, "\x00"), "\x00") {
		for ; name != "." && !tracked[name]; name = path.Dir(name) {
			tracked[name] = true
		}
	}
	return tracked
}

// runGit runs Git for the repository of a folder, also in a hook of another one.
func runGit(dir string, args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir = dir
	ofOtherRepository := []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE", "GIT_PREFIX", "GIT_COMMON_DIR"}
	env := slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(ofOtherRepository, name)
	})
	cmd.Env = append(env, "GIT_OPTIONAL_LOCKS=0")
	out, err := cmd.Output()
	return string(out), err
}
