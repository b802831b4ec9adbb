package output

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// Escape makes an untrusted text safe for a terminal: control characters, bytes that are not UTF-8 and characters
// that change the direction of the text become visible, like \x1b. It keeps newlines and tabs.
func Escape(text string) string {
	if plainPrefix([]byte(text)) == len(text) {
		return text
	}
	return string(appendEscaped(nil, []byte(text), true))
}

// Escaping returns a writer that applies Escape to each write.
func Escaping(w io.Writer) io.Writer { return escapingWriter{w} }

type escapingWriter struct{ w io.Writer }

func (e escapingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.w, Escape(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// appendEscaped appends data, escaped as by Escape. It also escapes newlines, unless keepNewlines is set.
func appendEscaped(dst, data []byte, keepNewlines bool) []byte {
	for len(data) > 0 {
		if n := plainPrefix(data); n > 0 {
			dst = append(dst, data[:n]...)
			data = data[n:]
			continue
		}
		r, size := utf8.DecodeRune(data)
		switch {
		case r == '\t', r == '\n' && keepNewlines:
			dst = append(dst, byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case r == '\r':
			dst = append(dst, `\r`...)
		case r < utf8.RuneSelf, r == utf8.RuneError && size == 1:
			dst = fmt.Appendf(dst, `\x%02x`, data[0])
		case unsafeRune(r):
			dst = fmt.Appendf(dst, `\u%04x`, r)
		default:
			dst = append(dst, data[:size]...)
		}
		data = data[size:]
	}
	return dst
}

// plainPrefix returns the number of printable ASCII characters at the beginning.
func plainPrefix(data []byte) int {
	for i, c := range data {
		if c < ' ' || c > '~' {
			return i
		}
	}
	return len(data)
}

// unsafeRune reports whether a terminal may act on a character instead of showing it. All such characters have at
// most four hexadecimal digits.
func unsafeRune(r rune) bool {
	switch {
	case r < ' ', r >= 0x7f && r < 0xa0: // C0, DEL and C1
		return true
	case r == 0x2028, r == 0x2029: // line and paragraph separator
		return true
	case r >= 0x202a && r <= 0x202e, r >= 0x2066 && r <= 0x2069: // controls for the direction of text
		return true
	}
	return false
}

// CutRune splits off the bytes at the end of data that are the beginning of a
// character whose other bytes are still to come.
func CutRune(data []byte) (whole, rest []byte) {
	for i := len(data) - 1; i >= max(0, len(data)-utf8.UTFMax); i-- {
		if utf8.RuneStart(data[i]) {
			if !utf8.FullRune(data[i:]) {
				return data[:i], data[i:]
			}
			break
		}
	}
	return data, nil
}

// ShellWord quotes a text for a shell, unless that is not needed.
func ShellWord(text string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.,:/@%+="
	if strings.Trim(text, plain) == "" {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
