package writable

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"waypoint/internal/need"
	"waypoint/internal/task"
	"waypoint/test/must"
)

// fakeContainer is a process whose mounts have a directory with this name, as those of a container have its ID.
const fakeContainer = "4f1c"

// start returns a container whose upper directory is that of a real overlay, in which a script has run.
func start(t *testing.T, script string) Container {
	t.Helper()
	dir := t.TempDir()
	setup := `mkdir -p layers ` + fakeContainer + `/root && mount -t tmpfs tmpfs layers && mkdir -p layers/upper layers/work layers/image/app/lib &&
		touch layers/image/app/old layers/image/app/lib/a.js &&
		mount -t overlay overlay -o lowerdir=layers/image,upperdir=layers/upper,workdir=layers/work ` + fakeContainer + `/root &&
		cd ` + fakeContainer + `/root && ` + script + ` && echo ready && exec cat`
	cmd := exec.CommandContext(t.Context(), "unshare", "--mount", "sh", "-c", setup)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	_, err := cmd.StdinPipe()
	must.NoError(t, err)
	out, err := cmd.StdoutPipe()
	must.NoError(t, err)
	must.NoError(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The test's context has killed it.

	_, err = fmt.Fscan(out, new(string))
	must.NoError(t, err)
	return Container{ID: fakeContainer, PID: cmd.Process.Pid, UpperDir: fmt.Sprintf("/proc/%d/root%s/layers/upper", cmd.Process.Pid, dir)}
}

func TestALayerIsListedThroughTheSocket(t *testing.T) {
	need.Root(t)
	c := start(t, "mkdir -p app/uploads && echo photo >app/uploads/a && rm app/old && ln -s /etc app/link")
	socket := filepath.Join(t.TempDir(), "socket")
	listener, err := Listen(socket, os.Getgid())
	must.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	var serving task.WaitGroup
	serving.Go(func() { _ = Serve(ctx, listener) }) // It ends with the closed listener.
	defer serving.Wait()
	defer cancel()

	files, err := Ask(ctx, socket, c)
	must.NoError(t, err)
	var got []string
	for _, f := range files {
		got = append(got, fmt.Sprint(f.Path, " ", f.IsNew))
	}
	slices.Sort(got)
	if want := "/app false, /app/link false, /app/uploads true, /app/uploads/a false"; strings.Join(got, ", ") != want {
		t.Errorf("the layer has %q, want %s", got, want)
	}

	c.ID = "other"
	if _, err := Ask(ctx, socket, c); err == nil {
		t.Error("the process of another container was accepted")
	}
}
