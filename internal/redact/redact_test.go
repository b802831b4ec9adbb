package redact_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"waypoint/internal/redact"
	"waypoint/test/must"
)

func hidden(secrets ...string) (*redact.Writer, *bytes.Buffer) {
	var out bytes.Buffer
	w := redact.New(&out)
	w.Hide(secrets)
	return w, &out
}

func TestSecretsAreHidden(t *testing.T) {
	for text, c := range map[string]struct {
		want    string
		secrets []string
	}{
		"user u, password hunter2!":    {"user u, password ***!", []string{"hunter2"}},
		"abcabcd abc":                  {"abc*** abc", []string{"abcd"}},
		"abcdef abcd":                  {"*** ***", []string{"abcd", "abcdef"}},
		"yes or no":                    {"yes or no", []string{"yes", "", "no"}},
		"x\nline one\r\n  line two\ny": {"x\n***\r\n  ***\ny", []string{"line one\nline two\n"}},
		`run ["say \"hi\""]`:           {`run ["***"]`, []string{`say "hi"`}},
	} {
		w, out := hidden(c.secrets...)
		if got := w.Text(text); got != c.want {
			t.Errorf("%q became %q, want %q", text, got, c.want)
		}
		for _, size := range []int{1, 2, 5, 1000} { // of the parts
			out.Reset()
			for part := range slices.Chunk([]byte(text), size) {
				if n, err := w.Write(part); n != len(part) || err != nil {
					t.Fatal(n, err)
				}
			}
			if err := w.Flush(); err != nil || out.String() != c.want {
				t.Errorf("%q in parts of %d became %q, %v", text, size, out, err)
			}
		}
	}
}

func TestOnlyTheBeginningOfASecretIsKeptBack(t *testing.T) {
	w, out := hidden("password")
	for _, step := range [][2]string{{"a pass", "a "}, {"age p", "a passage "}, {"assword", "a passage ***"}, {"p", "a passage ***"}} {
		if _, err := w.Write([]byte(step[0])); err != nil || out.String() != step[1] {
			t.Errorf("after %q: %q, %v", step[0], out, err)
		}
	}
	if err := w.Flush(); err != nil || out.String() != "a passage ***p" {
		t.Errorf("at the end: %q, %v", out, err)
	}
}

// Whatever the parts, no secret comes through, and text without secrets is unchanged.
func FuzzWriter(f *testing.F) {
	f.Add("aaaab", "xaaaaaabx", 3)
	f.Add("abab", "ababab", 1)
	f.Add("one\ntwo two", "one two two", 2)
	f.Fuzz(func(t *testing.T, secret, text string, size int) {
		w, out := hidden(secret)
		size = max(1, size&0xff)
		for part := range slices.Chunk([]byte(text), size) {
			if _, err := w.Write(part); err != nil {
				t.Fatal(err)
			}
		}
		must.NoError(t, w.Flush())
		if whole := w.Text(text); out.String() != whole {
			t.Fatalf("%q in parts of %d became %q, not %q", text, size, out, whole)
		}
		found := false
		for line := range strings.Lines(secret) {
			line = strings.TrimSpace(line)
			if len(line) < 4 {
				continue
			}
			found = found || strings.Contains(text, line)
			if strings.Contains(out.String(), line) && !strings.Contains(line, "*") {
				t.Fatalf("%q became %q", text, out)
			}
		}
		if !found && !strings.ContainsAny(secret, "\"\\") && out.String() != text && strings.ToValidUTF8(secret, "") == secret && !strings.Contains(out.String(), "***") {
			t.Fatalf("%q became %q", text, out)
		}
	})
}
