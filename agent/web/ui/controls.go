package ui

import (
	"bytes"
	"fmt"
	"regexp"
	"unicode"
	"unicode/utf8"
)

// verbatim matches the parts of a page that keep their control characters. A form must send its values back as they
// were, and ui.js treats the output of programs itself, after it has removed the colors. Users cannot forge these
// parts, because the templates escape angle brackets.
var verbatim = regexp.MustCompile(`<(input|option)\b[^>]*>|<(textarea|pre class="output plain")[^<]*`)

// showControls returns a rendered page in which control characters are visible, as in \x1b and \u202e. The function
// plain of ui.js does the same for text that does not come from a template.
func showControls(page []byte) []byte {
	if !bytes.ContainsFunc(page, isControl) {
		return page
	}
	var shown []byte
	done := 0
	for _, span := range verbatim.FindAllIndex(page, -1) {
		shown = appendVisible(shown, page[done:span[0]])
		shown = append(shown, page[span[0]:span[1]]...)
		done = span[1]
	}
	return appendVisible(shown, page[done:])
}

func appendVisible(shown, text []byte) []byte {
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	for _, r := range string(text) {
		switch {
		case !isControl(r):
			shown = utf8.AppendRune(shown, r)
		case r <= unicode.MaxLatin1:
			shown = fmt.Appendf(shown, `\x%02x`, r)
		default:
			shown = fmt.Appendf(shown, `\u%04x`, r)
		}
	}
	return shown
}

// isControl reports whether a browser would hide a character, or let it reorder or break the text around it.
// Newlines and tabs do not count.
func isControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
