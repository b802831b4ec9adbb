package eval

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/zclconf/go-cty/cty/function"
)

const gitTimeout = 10 * time.Second

// Commit is the commit that a project's directory was taken from.
type Commit struct {
	Hash     string // the full hash of the commit
	Tag      string // the tag of the commit, or empty
	URL      string // the URL of the repository, or empty if it is not known
	Modified bool   // whether the directory has changes that are not in the commit
}

// addGitFunctions adds the functions that describe the commit. If the evaluator was given no commit, they ask
// the git program about the project's directory.
func (e *Evaluator) addGitFunctions(all map[string]function.Function) {
	all["gitrefhash"] = textFunction("Returns the full hash of the commit that is checked out.",
		func([]string) (string, error) { return e.hash() })
	all["gitreftag"] = textFunction("Returns the tag of the commit that is checked out, "+
		"and fails if the commit has none.",
		func([]string) (string, error) { return e.requiredTag() })

	prettyRef := sync.OnceValues(e.prettyRef)
	all["gitrefpretty"] = textFunction(
		"Returns the tag of the commit that is checked out, or else the first 12 characters of its hash. "+
			"If files have changed since the commit, the result ends in `_CHANGES_` and the time in seconds, "+
			"so that each build gets its own name.",
		func([]string) (string, error) { return prettyRef() })
	all["gitremoteurl"] = textFunction("Returns the URL of the Git remote with this name, such as `origin`.",
		func(args []string) (string, error) { return e.remoteURL(args[0]) }, "name")
}

func (e *Evaluator) hash() (string, error) {
	if e.commit != nil {
		return e.commit.Hash, nil
	}
	return e.git("rev-parse", "--verify", "HEAD")
}

func (e *Evaluator) requiredTag() (string, error) {
	tag := e.tag()
	if tag == "" {
		return "", errors.New("the commit has no tag")
	}
	return tag, nil
}

func (e *Evaluator) prettyRef() (string, error) {
	name := e.tag()
	if name == "" {
		hash, err := e.hash()
		if err != nil {
			return "", err
		}
		name = hash[:min(len(hash), 12)]
	}
	if e.modified() {
		name += fmt.Sprintf("_CHANGES_%d", e.now.Unix())
	}
	return name, nil
}

func (e *Evaluator) remoteURL(name string) (string, error) {
	if e.commit != nil && e.commit.URL != "" {
		return e.commit.URL, nil
	}
	return e.git("remote", "get-url", "--", name)
}

// tag returns the tag of the commit, or "".
func (e *Evaluator) tag() string {
	if e.commit != nil {
		return e.commit.Tag
	}
	tags, err := e.git("tag", "--points-at", "HEAD", "--sort=-version:refname")
	if err != nil {
		return ""
	}
	first, _, _ := strings.Cut(tags, "\n")
	return first
}

func (e *Evaluator) modified() bool {
	if e.commit != nil {
		return e.commit.Modified
	}
	changes, err := e.git("status", "--porcelain")
	return err == nil && changes != ""
}

// git runs the git program in the project's directory.
func (e *Evaluator) git(args ...string) (string, error) {
	// The settings of a repository can have passwords, and commands that git runs.
	if e.refuse != nil {
		return "", e.refuse("the runner's git to ask about the project's directory")
	}
	if e.root != "" {
		return "", errors.New("a preview knows only the commit and the repository that it is built from")
	}
	var stdout, stderr bytes.Buffer
	cmd := exec.Command("git", args...)
	cmd.Dir = e.dir
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.Env = append(os.Environ(), "GIT_OPTIONAL_LOCKS=0")
	if err := cmd.Start(); err != nil {
		return "", err
	}
	timeout := time.AfterFunc(gitTimeout, func() { _ = cmd.Process.Kill() })
	defer timeout.Stop()
	if err := cmd.Wait(); err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return strings.TrimSpace(stdout.String()), nil
}
