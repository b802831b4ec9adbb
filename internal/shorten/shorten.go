// Package shorten cuts text to a length. It must not know what the text is for.
package shorten

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const ellipsis = "..."

// Prefix returns the first limit bytes of a text, without bytes that are not valid UTF-8, such as those of a
// character that the cut has split. The state machine stores what Prefix returns, so its results must never change.
func Prefix(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// Bytes returns a text of at most limit bytes. A longer text is cut between two characters and ends
// with "...", which counts toward the limit.
func Bytes(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	end := limit - len(ellipsis)
	for end > 0 && !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + ellipsis
}

// Runes returns the first limit characters of a text, followed by "..." if the text has more.
func Runes(text string, limit int) string {
	count := 0
	for offset := range text {
		if count == limit {
			return text[:offset] + ellipsis
		}
		count++
	}
	return text
}

// Line returns a text as one line of at most limit bytes, without control and invisible characters.
// Text that an app has written then cannot pose as another part of a message.
func Line(text string, limit int) string {
	separates := func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), separates)
	return Bytes(strings.Join(words, " "), limit)
}
