package child

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"waypoint/test/must"
)

func TestFilesThatCannotBeRunSayWhy(t *testing.T) {
	for _, test := range []struct {
		content, want string
		missing       bool
	}{
		{"#!/bin/sh\r\necho\r\n", `its first line "#!/bin/sh\r" ends with a carriage return`, true},
		{"#! /no/bash5 -e\necho\n", `its interpreter "/no/bash5" does not exist`, true},
		{"\xef\xbb\xbf#!/bin/sh\n", "byte order mark", false},
		{"echo\n", `such as "#!/bin/sh"`, false},
		{"\x7fELF of another machine", "build it for ", false},
	} {
		path := filepath.Join(t.TempDir(), "start")
		must.NoError(t, os.WriteFile(path, []byte(test.content), 0o700))
		r := &Reaper{startProcess: StartProcess}
		_, err := r.Start(path, []string{"start"}, &os.ProcAttr{})
		if err == nil || !strings.Contains(err.Error(), test.want) || errors.Is(err, fs.ErrNotExist) != test.missing {
			t.Errorf("%q: error is %v, want %q", test.content, err, test.want)
		}
	}
}
