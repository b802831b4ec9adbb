package filetree

import (
	"archive/tar"
	"bytes"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/internal/need"
	"waypoint/test/must"
)

func TestAttributesThatCannotBeSetAreNamed(t *testing.T) {
	all := attributes{"user.fine": "1", "trusted.x": "1", aclPrefix + "access": "broken", "security.selinux": "label"}
	archive := archiveOf(t, tar.Header{Name: "file", Mode: 0o400, PAXRecords: all.records()})
	stats, err := Unpack(served(t, Dir{Path: t.TempDir()}), ".", bytes.NewReader(archive))
	must.NoError(t, err)
	if stats.Lost != 2 || !strings.Contains(stats.LostText, `"trusted.x" of "file"`) || !strings.Contains(stats.LostText, aclPrefix) {
		t.Errorf("got %+v", stats)
	}
}

func TestDownloadsLoseCapabilities(t *testing.T) {
	need.Root(t)
	from, to := Dir{Path: t.TempDir()}, Dir{Path: t.TempDir()}
	put(t, from.Path+"/file", "x")
	bindService := [20]byte{0: 1, 3: 2, 5: 4}
	must.NoError(t, unix.Setxattr(from.Path+"/file", capabilityAttribute, bindService[:], 0))
	must.NoError(t, unix.Setxattr(from.Path+"/file", "user.color", []byte("red"), 0))
	var stream strings.Builder
	_, err := Pack(from, ".", &stream)
	must.NoError(t, err)
	if text := stream.String(); strings.Contains(text, capabilityAttribute) || !strings.Contains(text, "user.color=red") {
		t.Errorf("the stream is %q", text)
	}
	for pass := range 2 {
		stats, err := Copy{From: from, To: to, Source: ".", Target: ".", NoSetID: true}.Run()
		must.NoError(t, err)
		if _, err := unix.Getxattr(to.Path+"/file", capabilityAttribute, nil); err == nil || stats.Unchanged != pass {
			t.Errorf("pass %d: %+v, and the capability has the error %v", pass, stats, err)
		}
	}
}
