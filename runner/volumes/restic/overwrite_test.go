package restic

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"waypoint/internal/need"
	"waypoint/test/must"
)

// localShell runs commands on this machine, with a directory in the place of /tmp.
type localShell struct{ tmp string }

func (s localShell) Run(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	cmd := exec.CommandContext(ctx, command[0])
	for _, word := range command[1:] {
		cmd.Args = append(cmd.Args, strings.ReplaceAll(word, "/tmp/unwanted", filepath.Join(s.tmp, "unwanted")))
	}
	cmd.Env = append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// Debian 12 has restic 0.14, which can neither compare nor delete files. Package test/restore tests release 0.18.
func TestTheInstalledResticLeavesExactlyTheFilesOfABackup(t *testing.T) {
	need.Programs(t, "restic")
	dir := t.TempDir()
	files := filepath.Join(dir, "files")
	shell := func(script string) string {
		out, err := exec.Command("sh", "-ec", `mkdir -p "$0"; cd "$0"; `+script, files).Output()
		must.NoError(t, err)
		return string(out)
	}
	const describe = "find . | sort; cat changed dir/kept"
	want := shell("mkdir dir; echo 1 >changed; echo 2 >dir/kept; " + describe)
	r := &Repository{Shell: localShell{dir}, URL: filepath.Join(dir, "repository"), Passwords: []string{"secret"}, Cache: filepath.Join(dir, "cache")}
	_, err := r.Open(t.Context(), true)
	must.NoError(t, err)
	saved, err := r.Backup(t.Context(), files, time.Now(), func(int) {})
	must.NoError(t, err)

	shell("touch -r changed .hidden; echo 3 >changed; touch -r .hidden changed; rm -r dir; touch dir")
	must.NoError(t, r.Overwrite(t.Context(), Snapshot{ID: saved.ID}, "/", strings.TrimPrefix(files, "/"), func(int) {}))
	if got := shell(describe); got != want {
		t.Errorf("the directory has\n%s\nwant\n%s", got, want)
	}
}
