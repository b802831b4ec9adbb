package copytree

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"waypoint/test/must"
)

func TestCompareNamesEachKindOfDifference(t *testing.T) {
	large := make([]byte, 300<<10)
	newTree := func() string {
		dir := t.TempDir()
		must.NoError(t, errors.Join(
			os.Mkdir(filepath.Join(dir, "sub"), 0o755),
			os.WriteFile(filepath.Join(dir, "sub", "file"), large, 0o644),
			os.Symlink("/etc/passwd", filepath.Join(dir, "link")),
			syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o644),
		))
		return dir
	}
	for _, test := range []struct {
		name, want string
		change     func(path string) error
	}{
		{"socket", "", func(path string) error { return syscall.Mknod(path, syscall.S_IFSOCK, 0) }},
		{"sub/new", "only one side", func(path string) error { return os.Mkdir(path, 0o755) }},
		{"pipe", "only one side", os.Remove},
		{"sub/file", "its mode", func(path string) error { return os.Chmod(path, 0o600) }},
		{"sub/file", "other content", func(path string) error { return os.WriteFile(path, append(large[1:], 1), 0o644) }},
		{"sub/file", "other content", func(path string) error { return os.Truncate(path, 256<<10) }},
		{"link", "another target", func(path string) error { return errors.Join(os.Remove(path), os.Symlink("/etc/./passwd", path)) }},
	} {
		one, other := newTree(), newTree()
		must.NoError(t, test.change(filepath.Join(other, test.name)))
		for _, err := range []error{Compare(one, other), Compare(other, one)} {
			isNamed := err != nil && strings.Contains(err.Error(), `"`+test.name+`"`) && strings.Contains(err.Error(), test.want)
			if (test.want == "" && err != nil) || (test.want != "" && !isNamed) {
				t.Errorf("a change of %s gives %v, want %q", test.name, err, test.want)
			}
		}
	}
}
