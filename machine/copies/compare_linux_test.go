package copies

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"waypoint/api/linkpb"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

func TestAComparisonNamesTheFileThatOneMachineLacks(t *testing.T) {
	store, err := btrfs.Open(t.Context(), btrfstest.New(t))
	must.NoError(t, err)
	defer store.Close()
	files := store.Volume("v")
	must.NoError(t, files.MakeLive(1, ""))
	for _, dir := range []string{"a/x", "a-b", "z"} { // As plain text, "a-b" comes before "a/x".
		must.NoError(t, os.MkdirAll(filepath.Join(files.LivePath(1), dir), 0o700))
	}
	pin, err := files.Pin(files.LivePath(1))
	must.NoError(t, err)
	defer pin.Close()
	var all []*linkpb.CompareRequest
	must.NoError(t, pin.Digests(t.Context(), func(path string, digest []byte) error {
		all = append(all, &linkpb.CompareRequest{Path: []byte(path), Digest: digest})
		return nil
	}))
	compare := func(theirs []*linkpb.CompareRequest, end error) (string, error) {
		return firstDifference(t.Context(), pin, func() (*linkpb.CompareRequest, error) {
			if len(theirs) == 0 {
				return nil, end
			}
			next := theirs[0]
			theirs = theirs[1:]
			return next, nil
		})
	}
	with := func(at int, path string) []*linkpb.CompareRequest {
		return slices.Insert(slices.Clone(all), at, &linkpb.CompareRequest{Path: []byte(path)})
	}
	for want, theirs := range map[string][]*linkpb.CompareRequest{
		"": all, "a/x": slices.Concat(all[:2], all[3:]), "z": all[:4], "a/y": with(3, "a/y"), "zz": with(5, "zz"),
	} {
		if got, err := compare(theirs, io.EOF); got != want || err != nil {
			t.Errorf("the first difference is %q, want %q: %v", got, want, err)
		}
	}
	if got, err := compare(all[:2], io.ErrClosedPipe); got != "" || !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a broken connection counts as a difference in %q: %v", got, err)
	}
}
