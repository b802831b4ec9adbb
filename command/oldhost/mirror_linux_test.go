package oldhost

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/errs"
	"waypoint/internal/filetree"
	"waypoint/test/must"
)

// localShell runs scripts on this machine, with its text before each.
type localShell string

func (s localShell) output(ctx context.Context, stdin io.Reader, script string, args []string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-euc", "sync() { :; }\n" + string(s) + "\n" + script, "sh"}, args...)...)
	cmd.Stdin = stdin
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	return cmd.Output()
}

func (s localShell) Run(ctx context.Context, script string, args ...string) (string, error) {
	out, err := s.output(ctx, nil, script, args)
	return strings.TrimRight(string(out), "\n"), err
}

func (s localShell) Stream(ctx context.Context, stdin io.Reader, read func(io.Reader) error, script string, args ...string) error {
	out, err := s.output(ctx, stdin, script, args)
	if err != nil {
		return err
	}
	return read(bytes.NewReader(out))
}

func pass(t *testing.T, shell localShell, from, to string, live bool) (copied int64, err error) {
	m := Mirror{Shell: shell, From: from, To: filetree.Dir{Path: to}, Live: live, Progress: func(done, _ int64) { copied = done }}
	m.Stamps = to + ".stamps"
	err = m.Run(t.Context())
	return copied, err
}

func wantEqual(t *testing.T, from, to string) {
	t.Helper()
	const script = `list() { cd "$1"; find . -printf '%p %m %y\n' | sort; }
		diff -r --no-dereference "$1" "$2"; [ "$(list "$1")" = "$(list "$2")" ]`
	if out, err := localShell("").Run(t.Context(), script, from, to); err != nil {
		t.Fatalf("the copy differs: %s", out)
	}
}

func TestLastPassLeavesNoDifference(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	random := rand.New(rand.NewPCG(6, 0))
	names := []string{"a", "a b", "-C", "new\nline", `back\tslash`, "é\xff", "*", strings.Repeat("long", 40)}
	pick := func() string { return names[random.IntN(len(names))] }
	mode := os.FileMode(0o711)
	if os.Geteuid() == 0 { // Without root, the copy cannot keep owners, and so drops this bit.
		mode |= os.ModeSetgid
	}
	change := func(root string) { // Changes that are impossible are left out.
		for range 30 {
			path := filepath.Join(root, pick(), []string{"", pick()}[random.IntN(2)])
			switch random.IntN(7) {
			case 0:
				_ = os.RemoveAll(path)
			case 1:
				_ = os.MkdirAll(path, 0o750)
			case 2:
				_ = os.Symlink(pick(), path)
			case 3:
				_ = os.Link(filepath.Join(root, pick()), path)
			case 4:
				_ = os.Chmod(path, mode)
			default:
				_ = os.WriteFile(path, fmt.Append(nil, root, random.Int()), 0o640)
			}
		}
	}
	for range 10 {
		for _, live := range []bool{true, false} {
			change(from)
			_, err := pass(t, "", from, to, live)
			must.NoError(t, err)
		}
		wantEqual(t, from, to)
		if copied, err := pass(t, "", from, to, false); copied != 0 || err != nil {
			t.Fatalf("a repeated pass has copied %d bytes: %v", copied, err)
		}
	}
}

func TestFileThatChangesWithinOneTickIsCopiedAgain(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	tick := time.Now().Add(time.Minute)
	for i, content := range []string{"old", "new"} {
		path := filepath.Join(from, "table")
		must.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		must.NoError(t, os.Chtimes(path, tick, tick))
		_, err := pass(t, "", from, to, i == 0)
		must.NoError(t, err)
	}
	wantEqual(t, from, to)
}

func TestOnlyLivePassesAllowWriters(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	must.NoError(t, os.WriteFile(filepath.Join(from, "gone"), nil, 0o600))
	_, err := pass(t, `tar() { mv gone log; command tar "$@"; }`, from, to, true)
	must.NoError(t, err)
	if _, err := pass(t, `tar() { command tar "$@"; echo >>log; }`, from, to, false); !errs.Is(err, errs.Conflict) {
		t.Errorf("a write during the last pass gives %v", err)
	}
	if _, err := pass(t, "", filepath.Join(from, "missing"), to, true); err == nil {
		t.Error("a missing directory counts as empty")
	}
}

func TestFilesAndDirectoriesThatSwapNamesAreCopiedAgain(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	run := func(script string) {
		_, err := localShell("").Run(t.Context(), `cd "$1"; `+script, from)
		must.NoError(t, err)
	}
	run(`mkdir a b; echo 1 >a/page; echo 2 >b/page; echo 3 >c; echo 4 >d; echo 5 >same; touch -d 2021-01-01 */page *`)
	_, err := pass(t, "", from, to, false)
	must.NoError(t, err)
	run(`mv a x; mv b a; mv x b; mv c x; mv d c; mv x d`)
	if _, err := pass(t, `tar() { return 2; }`, from, to, false); err == nil {
		t.Fatal("a pass without an archive has succeeded")
	}
	if copied, err := pass(t, "", from, to, false); copied != 8 || err != nil {
		t.Errorf("the pass has copied %d bytes, want the 8 of four files: %v", copied, err)
	}
	wantEqual(t, from, to)
}
