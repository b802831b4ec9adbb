// Package textfile reads what people type, as their editors and shells have saved it. The result is
// UTF-8 without byte order marks, and its lines end with "\n". It never guesses an encoding: one
// without a byte order mark, such as a code page of Windows, is an error. Errors never quote the
// text, which may be secret. It must not know what the text means.
package textfile

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"unicode/utf8"
)

// Error says why a file is not text, and what to do.
type Error struct {
	Line    int    // begins at 1
	Problem string // continues "line 3 ..."
}

func (e *Error) Error() string { return fmt.Sprintf("line %d %s", e.Line, e.Problem) }

// errorAfter returns an error about what follows a text.
func errorAfter(before []byte, problem string) error {
	return &Error{Line: 1 + bytes.Count(before, []byte("\n")), Problem: problem}
}

// ReadFile reads and decodes a file of at most limit bytes. Errors name the file.
func ReadFile(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

// ReadRegular is ReadFile for a path that somebody else controls. It refuses pipes and devices, which may never open.
func ReadRegular(path string, limit int) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return ReadFile(path, limit)
}

// Read reads and decodes at most limit bytes.
func Read(r io.Reader, limit int) ([]byte, error) {
	raw, err := ReadRaw(r, limit)
	if err != nil {
		return nil, err
	}
	return Decode(raw)
}

// ReadRaw reads at most limit bytes without decoding them. More are an error.
func ReadRaw(r io.Reader, limit int) ([]byte, error) {
	raw, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err == nil && len(raw) > limit {
		return nil, fmt.Errorf("the file is larger than %d KiB", limit>>10)
	}
	return raw, err
}

// Decode is Normalize and Check. Errors are *Error.
func Decode(raw []byte) ([]byte, error) {
	text, err := Normalize(raw)
	if err == nil {
		err = Check(text)
	}
	if err != nil {
		return nil, err
	}
	return text, nil
}

// Normalize converts UTF-16 and UTF-32, removes byte order marks, also those of files that were
// joined, and converts "\r\n". A single "\r" ends a line only if the text has no "\n". It keeps
// bytes that are not UTF-8, for formats that allow them in comments: Check the rest. Errors are *Error.
func Normalize(raw []byte) ([]byte, error) {
	text, err := toUTF8(raw)
	if err != nil {
		return nil, err
	}
	if i := bytes.IndexByte(text, 0); i >= 0 {
		return nil, errorAfter(text[:i], `has NUL bytes, as in binary files, in UTF-16 without a byte order mark, `+
			`and after ">>" in PowerShell: save the file as UTF-8`)
	}
	lineEnd := "\r\n"
	if !bytes.Contains(text, []byte("\n")) {
		lineEnd = "\r"
	}
	text = bytes.ReplaceAll(text, []byte(lineEnd), []byte("\n"))
	return bytes.ReplaceAll(bytes.TrimLeft(text, byteOrderMark), []byte("\n"+byteOrderMark), []byte("\n")), nil
}

// NormalizeIfText is like Normalize, but returns input that is not text unchanged. It is for readers that accept
// binary input too, or that explain themselves what is wrong with it.
func NormalizeIfText(raw []byte) []byte {
	if text, err := Normalize(raw); err == nil {
		return text
	}
	return raw
}

// Check returns an *Error for the first line that is not UTF-8.
func Check(text []byte) error {
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && size == 1 {
			return errorAfter(text[:i],
				`is not UTF-8, but perhaps in a code page such as Windows-1252 ("ANSI"): save the file as UTF-8`)
		}
		i += size
	}
	return nil
}
