package serverlist

import (
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"waypoint/test/must"
)

func TestHalfWrittenListHasOnlyWholeAddresses(t *testing.T) {
	addrs := []string{"10.0.0.1:9701", "[fd00::2]:9701", "c.example.com:19701"}
	content := string(Format(addrs))
	var got []string
	for end := range len(content) + 1 {
		got = parse(content[:end])
		if !slices.Equal(got, addrs[:len(got)]) {
			t.Errorf("%q has %q", content[:end], got)
		}
	}
	if len(got) != len(addrs) {
		t.Errorf("the whole list has %q", got)
	}
}

func TestOnlyRegularFilesAreRead(t *testing.T) {
	dir := t.TempDir()
	must.NoError(t, syscall.Mkfifo(dir+"/pipe", 0o600))
	for _, path := range []string{"", dir, dir + "/missing", dir + "/pipe"} {
		if got := Read(path); got != nil {
			t.Errorf("%q has %q", path, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("a:1\r\n\n../b:2\nc\nd:\n[::1]:3\n")
	f.Fuzz(func(t *testing.T, content string) {
		addrs := parse(content)
		if again := parse(string(Format(addrs))); !slices.Equal(addrs, again) {
			t.Errorf("%q has become %q", addrs, again)
		}
		for _, addr := range addrs {
			if filepath.Base(addr) != addr {
				t.Errorf("%q cannot name the socket of a relay", addr)
			}
		}
	})
}
