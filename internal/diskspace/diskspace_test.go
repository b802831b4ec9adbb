package diskspace

import (
	"errors"
	"io/fs"
	"testing"
)

func TestEachFileSystemIsMeasuredOnce(t *testing.T) {
	dir := t.TempDir()
	if got := Of(dir+"/missing", dir, dir+"/."); len(got) != 1 || got[0].Path != dir || got[0].Used+got[0].Free == 0 {
		t.Errorf("got %v", got)
	}
}

func TestMeasureTellsTheSizeOrWhyItCannot(t *testing.T) {
	dir := t.TempDir()
	got, err := Measure(dir)
	if err != nil || got.Free == 0 || got.Used+got.Free > got.Size {
		t.Errorf("got %+v, %v", got, err)
	}
	if _, err := Free(dir + "/missing"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing path: %v", err)
	}
}
