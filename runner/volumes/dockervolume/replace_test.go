package dockervolume

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/test/must"
)

// swapIn runs swapScript on directories with one file each, which is named like its directory. Copies from the
// directories in failing are left unfinished. It returns the exit code, and the files in "data" and in "before".
func swapIn(t *testing.T, kept string, failing ...string) (code int, data, before string) {
	root := t.TempDir()
	for dir, file := range map[string]string{"data": ".old", "restore/data": "new", "before": kept, "tmp": ""} {
		must.NoError(t, os.MkdirAll(filepath.Join(root, dir), 0o700))
		if file != "" {
			must.NoError(t, os.WriteFile(filepath.Join(root, dir, file), nil, 0o600))
		}
	}
	copier := `copy() { case " $FAILING " in *" ${1%/.} "*) touch "$2/half"; return 1;; esac; cp -a "$1" "$2"; }; sync() { :; };`
	relative := strings.NewReplacer(" /restore/", " restore/", " /data", " data", " /before", " before", " /tmp/", " tmp/")

	cmd := exec.CommandContext(t.Context(), "sh", "-c", copier+relative.Replace(swapScript), "sh", "copy", kept)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "FAILING="+strings.Join(failing, " "))
	if strings.Contains(cmd.Args[2], " /") {
		t.Fatalf("the script would leave its directory:\n%s", cmd.Args[2])
	}
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}

	list := func(dir string) (names string) {
		entries, err := os.ReadDir(filepath.Join(root, dir))
		must.NoError(t, err)
		for _, entry := range entries {
			names += entry.Name()
		}
		return names
	}
	if list("tmp") != "" {
		t.Error("the toolbox still counts as busy, and would never end")
	}
	return cmd.ProcessState.ExitCode(), list("data"), list("before")
}

func TestASwapLeavesAllOldFilesOrAllNewOnes(t *testing.T) {
	for name, test := range map[string]struct {
		kept    string
		failing []string
		want    string // the exit code, the volume's files, and those that are kept
	}{
		"it succeeds":                    {want: "0 new .old"},
		"a snapshot has the old files":   {kept: ".old", failing: []string{"data"}, want: "0 new .old"},
		"the old files cannot be kept":   {failing: []string{"data"}, want: "20 .old half"},
		"the new files do not fit":       {failing: []string{"restore/data"}, want: "20 .old .old"},
		"the old files cannot come back": {failing: []string{"restore/data", "before"}, want: "1 half .old"},
	} {
		code, data, before := swapIn(t, test.kept, test.failing...)
		if got := fmt.Sprint(code, " ", data, " ", before); got != test.want {
			t.Errorf("if %s, the result is %q, want %q", name, got, test.want)
		}
	}
}

// openBeside opens a volume in an engine that has these containers, and refuses all else. It returns the calls that would
// have changed something.
func openBeside(t *testing.T, containers ...container.Summary) (*Volume, *[]string) {
	var changes []string
	answers := map[string]any{
		"_ping": "OK", "info": map[string]string{"Name": "a"}, "json": containers, "services": []any{},
		"volumes": map[string]any{"Volumes": []any{map[string]string{"Name": "data"}}},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Api-Version", "1.47")
		if answer, isKnown := answers[filepath.Base(r.URL.Path)]; isKnown {
			_ = json.NewEncoder(w).Encode(answer) // The client notices.
			return
		}
		if r.Method != http.MethodGet {
			changes = append(changes, filepath.Base(r.URL.Path))
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	t.Cleanup(server.Close)
	t.Setenv("DOCKER_HOST", "tcp://"+server.Listener.Addr().String())

	v, err := Open(t.Context(), plugin.App{Project: "shop", Workspace: "default"}, "data", io.Discard)
	must.NoError(t, err)
	t.Cleanup(v.Close)
	return v, &changes
}

func TestNoFileIsReplacedWhileSomethingMayWrite(t *testing.T) {
	running := func(labels map[string]string) container.Summary {
		return container.Summary{ID: "c", Names: []string{"/c"}, State: container.StateRunning, Labels: labels}
	}
	replacement := Replacement{Done: func() error { return errors.New("the replacement counts as done") }}

	for name, test := range map[string]struct {
		user        container.Summary
		want, calls string
	}{
		"a stranger's container": {user: running(nil), want: "is not of a deployment"},
		"a task on a worker": {
			user: running(map[string]string{engine.LabelDeployment: "d", engine.LabelTask: "t"}), want: "is a worker of the swarm",
		},
		"an app that does not stop": {user: running(map[string]string{engine.LabelDeployment: "d"}), want: "stop", calls: "stop start"},
	} {
		v, changes := openBeside(t, test.user)
		_, err := v.Replace(t.Context(), replacement)
		if calls := strings.Join(*changes, " "); !strings.Contains(fmt.Sprint(err), test.want) || calls != test.calls {
			t.Errorf("beside %s, the error is %v, and the calls are %q; want %q and %q", name, err, calls, test.want, test.calls)
		}
	}
}
