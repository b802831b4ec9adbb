package btrfstest

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"waypoint/machine/btrfs"
)

// SpoilLog changes one byte of a text in the log of a store from New, as a bad disk could. Another call with the
// returned text repairs the log.
func SpoilLog(t testing.TB, cfg btrfs.Config, text string) (spoiled string) {
	t.Helper()
	changed := []byte(text)
	changed[0] ^= 1
	segments, _ := filepath.Glob(cfg.File + ".log/*") // The pattern is valid.
	for _, path := range segments {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		at := bytes.Index(data, []byte(text))
		if at < 0 {
			continue
		}
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if _, err := file.WriteAt(changed, int64(at)); err != nil {
			t.Fatal(err)
		}
		return string(changed)
	}
	t.Fatalf("the log lacks %q", text)
	return ""
}
