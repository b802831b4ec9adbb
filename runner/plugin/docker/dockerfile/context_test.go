package dockerfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestOwnFoldersInTheContextAreNamed(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	must.NoError(t, os.MkdirAll(filepath.Join(home, ".config", "waypoint"), 0o700))
	must.NoError(t, os.Mkdir(filepath.Join(home, "shop"), 0o700))
	for _, c := range []struct {
		context, ignored string
		named            bool
	}{{"..", "*.log", true}, {"..", ".config", false}, {"..", "*\n!shop", false}, {"", "", false}} {
		must.NoError(t, os.WriteFile(filepath.Join(home, ".dockerignore"), []byte(c.ignored), 0o600))
		var output strings.Builder
		(&Body{Context: c.context}).warnOfOwnFolders(filepath.Join(home, "shop"), &output)
		if strings.Contains(output.String(), "add the line .config/waypoint to") != c.named {
			t.Errorf("%+v: %q", c, output.String())
		}
	}
}
