//go:build faults && linux

package copiers

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/copiespb"
	"waypoint/command/oldhost"
	"waypoint/entrypoint/copytree"
	"waypoint/internal/filetree"
	"waypoint/internal/need"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/machine/docker"
	"waypoint/runner/volumes/restic"
	"waypoint/test/must"
)

// copier returns an empty source, and a function that copies it once more and returns the directory of the copy.
type copier func(t *testing.T) (source string, pass func() string)

func TestAnAwkwardTreeSurvivesEachCopier(t *testing.T) {
	need.Root(t)
	for name, c := range map[string]struct {
		begin      copier
		skipsPipes bool
	}{
		"volume cp":  {begin: between(volumeCopy), skipsPipes: true},
		"import":     {begin: between(importPass), skipsPipes: true},
		"conversion": {begin: between(fill)},
		"restore":    {begin: between(overwrite(copytree.Copy))},
		"plain fork": {begin: between(overwrite(copytree.Clone))},
		"rounds":     {begin: rounds},
		"backup":     {begin: backups},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, pass := c.begin(t)
			for i, step := range []func(*testing.T, string){plant, change} {
				step(t, source)
				want, got := describe(t, source), describe(t, pass())
				if c.skipsPipes {
					delete(want, "./fifo")
				}
				for path := range want {
					if got[path] != want[path] {
						t.Errorf("pass %d: %q\ngot  %s\nwant %s", i+1, path, got[path], want[path])
					}
				}
				if len(got) != len(want) {
					t.Errorf("pass %d: the copy has %d files, want %d", i+1, len(got), len(want))
				}
			}
		})
	}
}

type copyFunc func(t *testing.T, from, to string) error

func between(run copyFunc) copier {
	return func(t *testing.T) (string, func() string) {
		from, to := filepath.Join(t.TempDir(), "tree"), filepath.Join(t.TempDir(), "tree")
		must.NoError(t, os.Mkdir(from, 0o755))
		must.NoError(t, os.Mkdir(to, 0o755))
		return from, func() string {
			must.NoError(t, run(t, from, to))
			return to
		}
	}
}

// volumeCopy copies the parent of the tree, because a top directory that is in use stays as it is.
func volumeCopy(_ *testing.T, from, to string) error {
	source, target := filetree.Dir{Path: filepath.Dir(from)}, filetree.Dir{Path: filepath.Dir(to)}
	_, err := filetree.Copy{From: source, To: target, Source: ".", Target: "."}.Run()
	return err
}

func importPass(t *testing.T, from, to string) error {
	m := oldhost.Mirror{Shell: oldHost{}, From: from, To: filetree.Dir{Path: to}, Progress: func(_, _ int64) {}}
	m.Stamps = to + ".stamps"
	return m.Run(t.Context())
}

func fill(t *testing.T, from, to string) error {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"Name": "plain", "Driver": "local", "Mountpoint": %q}`, from)
	}))
	defer engine.Close()
	v := &copiespb.Volume{Fill: &copiespb.Fill{Source: "plain"}, CreatedAt: timestamppb.Now()}
	return docker.Engine{Host: "tcp://" + engine.Listener.Addr().String()}.Fill(t.Context(), v, to)
}

func overwrite(run func(from, to string) error) copyFunc {
	return func(t *testing.T, from, to string) error {
		must.NoError(t, filetree.Remove(filetree.Dir{Path: to}, []string{"."}))
		return run(from, to)
	}
}

func rounds(t *testing.T) (string, func() string) {
	open := func() *btrfs.Volume {
		store, err := btrfs.Open(t.Context(), btrfstest.New(t))
		must.NoError(t, err)
		t.Cleanup(func() { store.Close() })
		return store.Volume("v")
	}
	writer, holder := open(), open()
	must.NoError(t, writer.MakeLive(1, ""))
	parent := ""
	return writer.LivePath(1), func() string {
		name := parent + "r"
		var stream bytes.Buffer
		must.NoError(t, writer.Snapshot(1, name))
		must.NoError(t, writer.Send(t.Context(), name, parent, &stream))
		must.NoError(t, holder.Receive(t.Context(), name, &stream))
		parent = name
		return holder.SnapshotPath(name)
	}
}

func backups(t *testing.T) (string, func() string) {
	need.Programs(t, "restic")
	repository := &restic.Repository{
		Shell: toolbox{}, URL: t.TempDir(), Passwords: []string{"secret"}, Cache: t.TempDir(), Output: io.Discard,
	}
	_, err := repository.Open(t.Context(), true)
	must.NoError(t, err)
	return between(func(t *testing.T, from, to string) error {
		_, err := repository.Backup(t.Context(), from, time.Now(), func(int) {})
		must.NoError(t, err)
		staged := t.TempDir()
		_, err = repository.Restore(t.Context(), restic.Snapshot{ID: "latest"}, staged, 1, func(int) {})
		must.NoError(t, err)
		return overwrite(copytree.Copy)(t, filepath.Join(staged, from), to)
	})(t)
}

// toolbox runs restic's commands on this machine.
type toolbox struct{}

func (toolbox) Run(ctx context.Context, command, env []string, stdout, stderr io.Writer) (int, error) {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
	cmd.Stdout, cmd.Stderr = stdout, stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.ExitCode(), nil
}

// oldHost runs the scripts of an import on this machine.
type oldHost struct{}

func (h oldHost) Run(ctx context.Context, script string, args ...string) (string, error) {
	output, err := h.output(ctx, nil, script, args)
	return strings.TrimSpace(string(output)), err
}

func (h oldHost) Stream(ctx context.Context, in io.Reader, read func(io.Reader) error, script string, args ...string) error {
	output, err := h.output(ctx, in, script, args)
	if err != nil {
		return err
	}
	return read(bytes.NewReader(output))
}

func (oldHost) output(ctx context.Context, in io.Reader, script string, args []string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Stdin = in
	return cmd.Output()
}
