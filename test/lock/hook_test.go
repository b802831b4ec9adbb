package lock

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	dbconfig "waypoint/database"
	"waypoint/database/lock"
	"waypoint/database/postgres"
	"waypoint/test/must"
)

// writePythonHook writes the module with which members change Patroni. The directory belongs into PYTHONPATH.
func writePythonHook(t *testing.T, dir string) {
	t.Helper()
	files := postgres.Engine{}.Files(nil, nil, dbconfig.Lock{ServerName: lock.ServerName})
	must.NoError(t, os.WriteFile(dir+"/sitecustomize.py", []byte(files["python/sitecustomize.py"]), 0o644))
}

func TestOnlyPatroniGoesWithoutPyOpenSSL(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writePythonHook(t, dir)
	const script = "import etcd, urllib3; print(urllib3.util.IS_PYOPENSSL)"
	for program, want := range map[string]string{"patroni": "False\n", "other": "True\n"} {
		path := filepath.Join(dir, program)
		must.NoError(t, os.WriteFile(path, []byte(script), 0o600))
		cmd := exec.CommandContext(t.Context(), "/usr/bin/python3", "-W", "ignore", path)
		cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
		if got, err := cmd.CombinedOutput(); string(got) != want {
			t.Errorf("whether %s uses pyOpenSSL: got %q, want %q: %v", program, got, want, err)
		}
	}
}
