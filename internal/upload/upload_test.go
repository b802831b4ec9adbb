package upload

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"waypoint/api/uploadpb"
	"waypoint/errs"
	"waypoint/test/must"
)

func file(path, content string) *uploadpb.File {
	sum := sha256.Sum256([]byte(content))
	return &uploadpb.File{Path: path, Size: uint64(len(content)), Sha256: sum[:]}
}

func TestHostileManifestsAreRefused(t *testing.T) {
	sum := make([]byte, sha256.Size)
	link := func(path, target string) *uploadpb.File {
		return &uploadpb.File{Path: path, Kind: uploadpb.Kind_KIND_LINK, Target: target}
	}
	many := make([]*uploadpb.File, MaxFiles+1)
	for i := range many {
		many[i] = file(fmt.Sprint(i), "")
	}
	for name, c := range map[string]struct {
		files []*uploadpb.File
		kind  errs.Kind
	}{
		"no name":                 {[]*uploadpb.File{file("", "")}, errs.Invalid},
		"the folder itself":       {[]*uploadpb.File{file(".", "")}, errs.Invalid},
		"above":                   {[]*uploadpb.File{file("../a", "")}, errs.Invalid},
		"above in the middle":     {[]*uploadpb.File{file("a/../../b", "")}, errs.Invalid},
		"absolute":                {[]*uploadpb.File{file("/etc/passwd", "")}, errs.Invalid},
		"not clean":               {[]*uploadpb.File{file("a//b", "")}, errs.Invalid},
		"backslash":               {[]*uploadpb.File{file(`..\a`, "")}, errs.Invalid},
		"escape sequence":         {[]*uploadpb.File{file("\x1b[2J", "")}, errs.Invalid},
		"long name":               {[]*uploadpb.File{file(strings.Repeat("a", 5000), "")}, errs.Invalid},
		"twice":                   {[]*uploadpb.File{file("a", ""), file("a", "")}, errs.Invalid},
		"file as folder":          {[]*uploadpb.File{file("a", ""), file("a/b", "")}, errs.Invalid},
		"file as folder, later":   {[]*uploadpb.File{file("a/b/c", ""), file("a", "")}, errs.Invalid},
		"link as folder":          {[]*uploadpb.File{link("a", "b"), file("a/b", "")}, errs.Invalid},
		"absolute link":           {[]*uploadpb.File{link("a", "/etc")}, errs.Invalid},
		"link above":              {[]*uploadpb.File{link("a/b", "../../c")}, errs.Invalid},
		"link to nothing":         {[]*uploadpb.File{link("a", "")}, errs.Invalid},
		"link with content":       {[]*uploadpb.File{{Path: "a", Kind: uploadpb.Kind_KIND_LINK, Target: "b", Size: 1, Sha256: sum}}, errs.Invalid},
		"file with target":        {[]*uploadpb.File{{Path: "a", Target: "b", Sha256: sum}}, errs.Invalid},
		"device":                  {[]*uploadpb.File{{Path: "a", Kind: 9}}, errs.Invalid},
		"no hash":                 {[]*uploadpb.File{{Path: "a"}}, errs.Invalid},
		"too large":               {[]*uploadpb.File{{Path: "a", Size: MaxBytes + 1, Sha256: sum}}, errs.Exhausted},
		"too large together":      {[]*uploadpb.File{{Path: "a", Size: MaxBytes, Sha256: sum}, {Path: "b", Size: 1, Sha256: sum}}, errs.Exhausted},
		"a sum that overflows":    {[]*uploadpb.File{{Path: "a", Size: 1 << 63, Sha256: sum}, {Path: "b", Size: 1 << 63, Sha256: sum}}, errs.Exhausted},
		"more files than allowed": {many, errs.Exhausted},
	} {
		if err := Check(c.files); !errs.Is(err, c.kind) {
			t.Errorf("%s: %v", name, err)
		}
	}
	good := []*uploadpb.File{file("a", "x"), file("b/c", "y"), link("b/d", "../a"), {Path: "e", Kind: uploadpb.Kind_KIND_FOLDER}}
	if err := Check(good); err != nil {
		t.Error(err)
	}
}

func TestIDDependsOnEveryField(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range []*uploadpb.File{
		{Path: "a"}, {Path: "b"}, {Path: "a", Kind: 1}, {Path: "a", Size: 1}, {Path: "a", Sha256: []byte{0}}, {Path: "a", Modified: 1}, {Path: "a", Target: "b"},
	} {
		id := ID([]*uploadpb.File{f})
		if seen[id] || !ValidID(id) {
			t.Errorf("%v has the ID %s", f, id)
		}
		seen[id] = true
	}
	for _, text := range []string{"", "..", strings.Repeat("A", 64), strings.Repeat("g", 64), strings.Repeat("a", 62), strings.Repeat("a", 64) + "/.."} {
		if ValidID(text) {
			t.Errorf("%q is a valid ID", text)
		}
	}
}

func TestContentsSurviveTheStream(t *testing.T) {
	random := make([]byte, 2*chunk+5)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	contents := []string{"", "a", strings.Repeat("text ", chunk), string(random), "end"}
	var chunks [][]byte
	w, err := NewWriter(func(data []byte) error { chunks = append(chunks, data); return nil })
	must.NoError(t, err)
	for _, content := range contents {
		if _, err := io.WriteString(w, content); err != nil {
			t.Fatal(err)
		}
	}
	must.NoError(t, w.Flush())
	r := newReader(t, chunks)
	for _, content := range contents {
		var got bytes.Buffer
		if err := Copy(&got, r, file("f", content)); err != nil || got.String() != content {
			t.Errorf("%d bytes became %d: %v", len(content), got.Len(), err)
		}
	}
	if err := Copy(io.Discard, r, file("f", "more")); !errs.Is(err, errs.Unavailable) {
		t.Errorf("after the end: %v", err)
	}
}

func newReader(t *testing.T, chunks [][]byte) *Reader {
	t.Helper()
	r, err := NewReader(func() ([]byte, error) {
		if len(chunks) == 0 {
			return nil, io.EOF
		}
		next := chunks[0]
		chunks = chunks[1:]
		return next, nil
	})
	must.NoError(t, err)
	return r
}

func TestBadContentsAreRefused(t *testing.T) {
	encoder, err := zstd.NewWriter(nil)
	must.NoError(t, err)
	pack := func(content string) []byte { return encoder.EncodeAll([]byte(content), nil) }
	bomb := pack(strings.Repeat("\x00", 8<<20))
	if len(bomb) > 8<<10 {
		t.Fatalf("the bomb has %d bytes", len(bomb))
	}
	for name, c := range map[string]struct {
		chunks [][]byte
		kind   errs.Kind
	}{
		"decompression bomb": {[][]byte{bomb}, errs.Invalid},
		"many small frames":  {[][]byte{bytes.Repeat(pack(strings.Repeat("x", 1<<16)), 17)}, errs.Invalid},
		"no zstd":            {[][]byte{[]byte("text")}, errs.Invalid},
		"empty chunk":        {[][]byte{{}}, errs.Invalid},
		"other content":      {[][]byte{pack("1234")}, errs.Conflict},
		"too short":          {[][]byte{pack("123")}, errs.Unavailable},
	} {
		if err := Copy(io.Discard, newReader(t, c.chunks), file("f", "text")); !errs.Is(err, c.kind) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestManifestIsSentInParts(t *testing.T) {
	var files []*uploadpb.File
	for i := range 3000 {
		files = append(files, file(fmt.Sprintf("%s/%d", strings.Repeat("a", 1000), i), ""))
	}
	var parts []*uploadpb.PutRequest
	err := SendManifest(files, func(files []*uploadpb.File, complete bool) error {
		parts = append(parts, &uploadpb.PutRequest{Files: files, Complete: complete})
		return nil
	})
	if err != nil || len(parts) != 3 {
		t.Errorf("%d parts, %v", len(parts), err)
	}
	receive := func() (*uploadpb.PutRequest, error) {
		next := parts[0]
		parts = parts[1:]
		return next, nil
	}
	got, err := ReceiveManifest(receive)
	if err != nil || ID(got) != ID(files) {
		t.Errorf("received %d files, %v", len(got), err)
	}
	if _, err := ReceiveManifest(func() (*uploadpb.PutRequest, error) { return &uploadpb.PutRequest{}, nil }); !errs.Is(err, errs.Invalid) {
		t.Errorf("nothing: %v", err)
	}
	if _, err := ReceiveManifest(func() (*uploadpb.PutRequest, error) { return &uploadpb.PutRequest{Files: files}, nil }); !errs.Is(err, errs.Exhausted) {
		t.Errorf("without end: %v", err)
	}
}
