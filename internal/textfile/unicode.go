package textfile

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

const byteOrderMark = "\ufeff"

// toUTF8 converts a text that begins with the byte order mark of another encoding. The decoders of
// golang.org/x/text would silently replace what is damaged.
func toUTF8(raw []byte) ([]byte, error) {
	for _, encoding := range []struct {
		name, mark string
		order      binary.ByteOrder
		next       func([]byte, binary.ByteOrder) (r rune, size int)
	}{
		{"UTF-32", "\xff\xfe\x00\x00", binary.LittleEndian, nextUTF32},
		{"UTF-32", "\x00\x00\xfe\xff", binary.BigEndian, nextUTF32},
		{"UTF-16", "\xff\xfe", binary.LittleEndian, nextUTF16},
		{"UTF-16", "\xfe\xff", binary.BigEndian, nextUTF16},
	} {
		rest, ok := bytes.CutPrefix(raw, []byte(encoding.mark))
		if !ok {
			continue
		}
		text := make([]byte, 0, len(rest)/2)
		for len(rest) > 0 {
			r, size := encoding.next(rest, encoding.order)
			if size == 0 || !utf8.ValidRune(r) {
				problem := "is not valid " + encoding.name + ", in which the file begins: save the file as UTF-8"
				return nil, errorAfter(text, problem)
			}
			text = utf8.AppendRune(text, r)
			rest = rest[size:]
		}
		return text, nil
	}
	return raw, nil
}

// nextUTF32 returns the first character and its size, which is 0 if it is incomplete.
func nextUTF32(data []byte, order binary.ByteOrder) (rune, int) {
	if len(data) < 4 {
		return 0, 0
	}
	return rune(order.Uint32(data)), 4
}

// nextUTF16 is like nextUTF32.
func nextUTF16(data []byte, order binary.ByteOrder) (rune, int) {
	if len(data) < 2 {
		return 0, 0
	}
	first := rune(order.Uint16(data))
	if utf16.IsSurrogate(first) && len(data) >= 4 {
		if r := utf16.DecodeRune(first, rune(order.Uint16(data[2:]))); r != utf8.RuneError {
			return r, 4
		}
	}
	return first, 2
}
