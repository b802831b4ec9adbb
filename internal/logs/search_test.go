package logs

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestSearchSeesALineAsWrittenAndAsShown(t *testing.T) {
	sequences := []string{"", "\x1b[m", "\x1b[1;38;5;196m", "\x1b[38:2::1:2:3m", "\x1b[2K", "\x1b[?25l", "\x1b(B", "\x1b7",
		"\x1b]0;title\a", "\x1b]8;;file:///a\x1b\\"}
	words := []string{"m", "[", "1;", " ", "Größe", "]", "\\"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var written, shown string
		for range 1 + random.IntN(6) {
			word := words[random.IntN(len(words))]
			written += sequences[random.IntN(len(sequences))] + word
			shown += word
		}
		line := []byte("<" + written + ">")
		for text, want := range map[string]bool{"<" + shown + ">": true, written: true, "<" + shown + "x>": false} {
			if NewSearch([]byte(text), false).Matches(line) != want || NewSearch([]byte(strings.ToUpper(text)), true).Matches(line) != want {
				t.Fatalf("%q in %q: want %t", text, line, want)
			}
		}
	}
}

func FuzzSearch(f *testing.F) {
	f.Add([]byte("\x1b[31ma\x1b[0m b\x1b]8;;"), []byte("a b"), []byte("\x1b["))
	f.Fuzz(func(t *testing.T, line, text, before []byte) {
		search := NewSearch(text, false)
		matches := search.Matches(line)
		if bytes.Contains(line, text) && !matches || matches && !search.MayMatchAny(append(before, line...)) {
			t.Errorf("%q is not found in %q after %q", text, line, before)
		}
	})
}
