// Package shorten cuts text to a length. It must not know what the text is for.
package shorten

import (
	"strings"
	"unicode"
)

// Line returns a text as one line of at most limit bytes, without control and invisible characters.
// Text that an app has written then cannot pose as another part of a message.
func Line(text string, limit int) string {
	separates := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), separates)
	text = strings.Join(words, " ")
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("...")], "") + "..."
}
