package recovery

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/internal/bucket"
	"waypoint/internal/ids"
	"waypoint/test/must"
	"waypoint/test/testcert"
)

// newFile returns a file with all fields, and its text.
func newFile(t *testing.T) (*File, string) {
	identity := func() string {
		text, err := bucket.NewIdentity()
		must.NoError(t, err)
		return text
	}
	f := &File{
		Store: &backuppb.Store{Endpoint: "https://s3.example.com", Region: "eu-west-1", Bucket: "acme", Ca: testcert.NewCA(t).PEM()},
		Secrets: &bucketpb.Secrets{
			AccessKeyId: "AKIAEXAMPLE", SecretAccessKey: `a/b+c"d\e<f`, Identity: identity(),
			Earlier: []*bucketpb.EarlierIdentity{{Identity: identity(), NextFolder: ids.New()}, {Identity: identity(), NextFolder: ids.New()}},
		},
		Folder: ids.New(),
		Signed: true,
	}
	path := filepath.Join(t.TempDir(), "file")
	must.NoError(t, f.Create(path))
	text, err := os.ReadFile(path)
	must.NoError(t, err)
	return f, string(text)
}

func readText(t *testing.T, text string) (*File, error) {
	path := filepath.Join(t.TempDir(), "file")
	must.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return Read(path)
}

func isSame(a, b *File) bool {
	return proto.Equal(a.Store, b.Store) && proto.Equal(a.Secrets, b.Secrets) && a.Folder == b.Folder && a.Signed == b.Signed
}

func TestTheFileIsJSONInShortLines(t *testing.T) {
	f, text := newFile(t)
	var fields struct{ Identity, Bucket string }
	must.NoError(t, json.Unmarshal([]byte(text), &fields))
	if fields.Identity != f.Secrets.GetIdentity() || fields.Bucket != "acme" {
		t.Errorf("a script reads %+v", fields)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 78 && !strings.Contains(line, "CERTIFICATE") {
			t.Errorf("a mail program would wrap %q", line)
		}
	}
}

func TestTheFileSurvivesMailsAndEditors(t *testing.T) {
	f, plain := newFile(t)
	wrap := func(width int, text string) string {
		return regexp.MustCompile(fmt.Sprintf(`(?m)^(".{%d}[\w/+=-])([\w/+=-]{2})`, width)).ReplaceAllString(text, "$1\n$2")
	}
	rapid.Check(t, func(r *rapid.T) {
		text := wrap(rapid.IntRange(25, 76).Draw(r, "width"), plain)
		for _, change := range []func(string) string{
			func(s string) string { return strings.ReplaceAll(s, ",\n", "\n") },
			func(s string) string {
				return regexp.MustCompile(`(?m)^"(\w+)":`).ReplaceAllString(s, "\u201c$1\u201d:")
			},
			func(s string) string { return strings.ReplaceAll(s, "\n", "\n\u00a0\u200b ") },
			func(s string) string { return strings.ReplaceAll(s, "AGE-SECRET", "AGE\u2011SECRET") },
			func(s string) string { return "Hello,\n> " + strings.ReplaceAll(s, "\n", "\n> > ") + "\nRegards" },
			func(s string) string { return strings.ReplaceAll(s, "\n", "\r\n") },
			inUTF16,
		} {
			if rapid.Bool().Draw(r, "is changed") {
				text = change(text)
			}
		}
		if got, err := readText(t, text); err != nil || !isSame(got, f) {
			r.Fatalf("got %+v from\n%s\n%v", got, text, err)
		}
	})
}

func inUTF16(text string) string {
	encoded := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		encoded = append(encoded, byte(unit), byte(unit>>8))
	}
	return string(encoded)
}

func TestTheDamagedLineIsNamed(t *testing.T) {
	f, text := newFile(t)
	identity := f.Secrets.GetIdentity()
	for _, c := range []struct{ old, replacement, want string }{
		{`"acme",`, `"acme,`, `line 8 is damaged: "bucket" has lost a quote`},
		{`"region":`, `"region"`, `line 7 is damaged: "region"`},
		{`"https://s3`, `"s3`, `line 6 is damaged: "endpoint"`},
		{`"access_key_id": "AKIAEXAMPLE",`, ``, `the line with "access_key_id" is missing`},
		{`"path": "",`, `"path": "", "bucket": "other",`, `line 9 is damaged: "bucket" is there twice`},
		{identity, identity[:30] + identity[31:], `"identity" has a wrong or a missing character`},
		{"-----END", "", `"ca" has no whole certificate`},
		{`"waypoint_recovery": 1`, `"waypoint_recovery": 2`, "newer release"},
		{text, "PORT=80", "is not a recovery file"},
	} {
		if _, err := readText(t, strings.Replace(text, c.old, c.replacement, 1)); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}
