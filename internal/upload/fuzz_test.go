package upload

import (
	"io"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/test/must"
)

// Whatever a client sends as contents: a chunk never becomes larger than it may be.
func FuzzContents(f *testing.F) {
	encoder, err := zstd.NewWriter(nil)
	must.NoError(f, err)
	f.Add(encoder.EncodeAll([]byte("text"), nil))
	f.Add(encoder.EncodeAll(make([]byte, 4<<20), nil))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		sent := false
		r, err := NewReader(func() ([]byte, error) {
			if sent {
				return nil, io.EOF
			}
			sent = true
			return data, nil
		})
		must.NoError(t, err)
		n, err := io.Copy(io.Discard, r)
		if n > chunk || err != nil && !errs.Is(err, errs.Invalid) {
			t.Errorf("%d bytes became %d, %v", len(data), n, err)
		}
	})
}

// Whatever a client sends as a manifest: no accepted path leads out of the folder.
func FuzzManifest(f *testing.F) {
	for _, files := range [][]*uploadpb.File{
		{file("a", "x"), file("b/c", "")}, {file("../a", "")},
		{{Path: "l", Kind: uploadpb.Kind_KIND_LINK, Target: "a/../.."}, {Path: "d", Kind: uploadpb.Kind_KIND_FOLDER}},
	} {
		data, err := proto.Marshal(&uploadpb.Manifest{Files: files})
		must.NoError(f, err)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var manifest uploadpb.Manifest
		if proto.Unmarshal(data, &manifest) != nil || Check(manifest.GetFiles()) != nil {
			return
		}
		for _, file := range manifest.GetFiles() {
			if !filepath.IsLocal(file.GetPath()) || file.GetTarget() != "" && !filepath.IsLocal(filepath.Join(filepath.Dir(file.GetPath()), file.GetTarget())) {
				t.Errorf("%v is accepted", file)
			}
		}
		if id := ID(manifest.GetFiles()); !ValidID(id) {
			t.Errorf("the ID is %s", id)
		}
	})
}
