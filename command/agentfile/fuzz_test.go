package agentfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"waypoint/errs"
	"waypoint/internal/hclfile"
	"waypoint/test/must"
)

// Any agent file is either valid, or errs.Invalid with positions inside the file.
func FuzzRead(f *testing.F) {
	f.Add([]byte("name = \"n1\"\ncount = 7\non = true\nsnapshot_every = \"90s\"\nlabel = { zone = \"a\" }\n"))
	f.Add([]byte("\xef\xbb\xbfname = <<X\r\n${1}\r\nX\r\ncount = 1e999999999"))
	f.Add([]byte("label = { for a in [1] : a => a }\nname = \"%{if true}a%{endif}\""))
	path := filepath.Join(f.TempDir(), "server.hcl")
	f.Fuzz(func(t *testing.T, src []byte) {
		must.NoError(t, os.WriteFile(path, src, 0o600))
		_, from, err := readAgent(path)
		for name, at := range from {
			if at.File != path || at.Line < 1 || at.Column < 1 {
				t.Errorf("%s is set at %v", name, at)
			}
		}
		if err == nil {
			return
		}
		var mistakes hclfile.Mistakes
		if !errs.Is(err, errs.Invalid) || !errors.As(err, &mistakes) || len(mistakes) == 0 {
			t.Fatalf("error of another kind: %v", err)
		}
		for _, m := range mistakes {
			if m.File != path || m.Message == "" || m.Line > len(src)+1 {
				t.Errorf("mistake %+v", m)
			}
		}
	})
}
