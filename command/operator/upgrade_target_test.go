package operator

import (
	"os"
	"strings"
	"testing"

	"waypoint/errs"
	"waypoint/test/clitest"
	"waypoint/test/must"
	"waypoint/test/saved"
)

func TestVersionFileAsEditorsSaveIt(t *testing.T) {
	w := clitest.New(t, nil)
	for form, raw := range saved.Readable("{}\n") {
		if text, err := readVersionFile(w.WriteFile("version.json", raw)); err != nil || string(text) != "{}" {
			t.Errorf("%s: %q, %v", form, text, err)
		}
	}
}

func TestUpgradeTargets(t *testing.T) {
	const newRelease = `{"release": "6.0.0", "previous": "5.1", "ranges": {"api": {"min": 5, "current": 6},
		"entrypoint": {"min": 3, "current": 4}, "node": {"min": 2, "current": 3}}}`

	w := clitest.New(t, nil)
	script := func(name, text string) string {
		path := w.WriteFile(name, "#!/bin/sh\n"+text)
		must.NoError(t, os.Chmod(path, 0o700))
		return path
	}
	w.Environ = append(w.Environ, "PATH="+os.Getenv("PATH"))
	good := script("waypoint-new", `[ "$*" = "version -client -json" ] && [ -z "$WAYPOINT_SERVER_TOKEN" ] && cat <<'EOF'`+"\n"+newRelease+"\nEOF\n")
	if got, err := readTarget(t.Context(), w.Env, good); err != nil || got.GetRelease() != "6.0.0" || got.GetPrevious() != "5.1" {
		t.Errorf("a binary: %v, %v", got, err)
	}
	if got, err := readTarget(t.Context(), w.Env, ""); err != nil || got.GetRelease() == "" {
		t.Errorf("this program: %v, %v", got, err)
	}
	for says, path := range map[string]string{
		"no such file":           "missing",
		"the file is empty":      w.WriteFile("empty", ""),
		"permission denied":      w.WriteFile("plain", "hello"),
		"failed with exit code":  script("fails", "exit 4"),
		"is not what":            script("chatty", "yes | head -c 1000000"),
		"names no release":       w.WriteFile("a.json", "{}"),
		"of the node protocol":   w.WriteFile("b.json", `{"release": "1.0.0", "ranges": {"api": {"min": 1, "current": 1}, "entrypoint": {"min": 1, "current": 1}}}`),
		"not a range":            w.WriteFile("c.json", strings.Replace(newRelease, `"current": 6`, `"current": 1`, 1)),
		"syntax error":           w.WriteFile("d.json", "{release}"),
		"is a directory":         t.TempDir(),
		"is it a waypoint binar": script("also-fails", "exit 1"),
	} {
		if got, err := readTarget(t.Context(), w.Env, path); !errs.Is(err, errs.Invalid) || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: %v, %v, want an error that says %q", path, got, err, says)
		}
	}
}

func TestOutputOfATargetIsLimited(t *testing.T) {
	w := clitest.New(t, nil)
	w.Environ = append(w.Environ, "PATH="+os.Getenv("PATH"))
	path := w.WriteFile("chatty", "#!/bin/sh\nyes | head -c 1000000")
	must.NoError(t, os.Chmod(path, 0o700))
	text, err := askBinary(t.Context(), w.Env, path)
	if err != nil || len(text) != maxTarget {
		t.Errorf("kept %d bytes, want %d: %v", len(text), maxTarget, err)
	}
}
