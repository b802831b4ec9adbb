package shorten

import "testing"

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
