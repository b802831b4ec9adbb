package textfile

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Web pages, chats and word processors replace spaces and quotes with characters that look the same, and add
// characters that nobody sees. Parsers take these for letters. The functions of this file find and name them.

const curlyQuotes = "“”„‟‘’‚‛"

// IsInvisible reports whether a character looks like a space or like nothing, but is neither a space nor a tab.
func IsInvisible(r rune) bool {
	return r >= utf8.RuneSelf && unicode.In(r, unicode.Zs, unicode.Zl, unicode.Zp, unicode.Cf)
}

// IsCurlyQuote reports whether a character is a typographic quotation mark.
func IsCurlyQuote(r rune) bool { return strings.ContainsRune(curlyQuotes, r) }

// Pasted returns the first invisible character or curly quote in a text that is code, such as a name or a command.
func Pasted(code string) (r rune, found bool) {
	for _, r := range code {
		if IsInvisible(r) || IsCurlyQuote(r) {
			return r, true
		}
	}
	return 0, false
}

// PastedInValue is like Pasted, for a value that may be prose. Prose has no-break spaces, joiners and curly quotes for
// good reasons, so these count only around the whole value.
func PastedInValue(value string) (r rune, found bool) {
	first, _ := utf8.DecodeRuneInString(value)
	last, _ := utf8.DecodeLastRuneInString(value)
	zeroWidth := strings.IndexAny(value, "\u200b\u2060\ufeff")
	switch {
	case IsInvisible(first), IsCurlyQuote(first) && (IsCurlyQuote(last) || last == '"' || last == '\''):
		return first, true
	case IsInvisible(last):
		return last, true
	case zeroWidth >= 0:
		r, _ = utf8.DecodeRuneInString(value[zeroWidth:])
		return r, true
	}
	return 0, false
}

// Explain names a character that Pasted has found, and says what to do. The result continues "line 3 ...".
func Explain(r rune) string {
	switch {
	case IsCurlyQuote(r):
		return fmt.Sprintf(`has a curly quote (%U), which does not count as a quote: type " or ' instead`, r)
	case r == '\u00a0' || r == '\u202f' || r == '\u2007':
		return fmt.Sprintf("has a no-break space (%U): type a space instead, or delete it", r)
	case unicode.Is(unicode.Zs, r):
		return fmt.Sprintf("has a typographic space (%U): type a space instead, or delete it", r)
	case r == '\u200b':
		return fmt.Sprintf("has a zero-width space (%U): delete it", r)
	case r == '\ufeff':
		return fmt.Sprintf("has a byte order mark (%U): delete it", r)
	}
	return fmt.Sprintf("has an invisible character (%U): delete it", r)
}
