package shorten

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestTextIsCutBetweenCharacters(t *testing.T) {
	for name, c := range map[string]struct {
		shorten func(string, int) string
		limit   int
		want    map[string]string
	}{
		"Prefix": {Prefix, 5, map[string]string{"short": "short", "éééééé": "éé", "a\xffb": "ab"}},
		"Bytes":  {Bytes, 8, map[string]string{"short": "short", "éééééé": "éé...", "0123456789": "01234..."}},
		"Runes":  {Runes, 5, map[string]string{"short": "short", "ééééé": "ééééé", "éééééé": "ééééé..."}},
		"Line":   {Line, 8, map[string]string{" a\n\u200bb\xff ": "a b?", "éééééé": "éé..."}},
	} {
		for text, want := range c.want {
			if got := c.shorten(text, c.limit); got != want {
				t.Errorf("%s: %q became %q, want %q", name, text, got, want)
			}
		}
	}
}

func TestAnErrorGetsOnlyWholeLastLines(t *testing.T) {
	for printed, want := range map[string]string{
		" \n":            "EOF",
		"a\nb\r\n\nc\nd": "EOF; its last lines: b | c | d",
		strings.Repeat("secret", 200) + "\ndisk full\n": "EOF; its last lines: disk full",
	} {
		var tail Tail
		for piece := range slices.Chunk([]byte(printed), 7) {
			_, _ = tail.Write(piece) // It cannot fail.
		}
		if err := tail.Explain(io.EOF); err.Error() != want || !errors.Is(err, io.EOF) {
			t.Errorf("after %q, the error is %q", printed, err)
		}
	}
}
