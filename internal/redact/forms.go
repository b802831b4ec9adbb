package redact

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"html"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// forms returns the texts by which a secret can appear in output: each of its lines, and the encodings that
// programs commonly use. The result may have duplicates.
func forms(secret string) []string {
	var all []string
	for line := range strings.Lines(secret) {
		all = append(all, escaped(strings.TrimSpace(line))...)
	}
	secret = strings.TrimSpace(secret)
	if len(secret) < minLength {
		return all
	}
	digits := hex.EncodeToString([]byte(secret))
	all = append(all, digits, strings.ToUpper(digits))
	return slices.Concat(all, inBase64(secret, base64.StdEncoding), inBase64(secret, base64.URLEncoding))
}

// escaped returns a line as it is, and as it appears in the quotes of Go, JSON, a shell and SQL, in HTML, and in
// the parts of a URL.
func escaped(line string) []string {
	if len(line) < minLength {
		return nil
	}
	inGo := strconv.Quote(line)
	inJSON, _ := json.Marshal(line) // never fails for a string
	return []string{
		line, inGo[1 : len(inGo)-1], string(inJSON[1 : len(inJSON)-1]),
		strings.ReplaceAll(line, "'", `'\''`), strings.ReplaceAll(line, "'", "''"), html.EscapeString(line),
		url.QueryEscape(line), strings.ReplaceAll(url.QueryEscape(line), "+", "%20"), url.PathEscape(line),
		strings.TrimPrefix(url.UserPassword("", line).String(), ":"),
	}
}

// inBase64 returns the encodings of a secret by itself, and as a part of a longer text such as "user:secret".
func inBase64(secret string, encoding *base64.Encoding) []string {
	whole := encoding.EncodeToString([]byte(secret))
	all := []string{whole}
	// Three bytes become four characters, so there are three alignments. Characters that also depend on a
	// neighboring byte are left out.
	for before := range 3 {
		text := encoding.EncodeToString([]byte(strings.Repeat(" ", before) + secret))
		all = append(all, text[(before*8+5)/6:(before+len(secret))*8/6])
	}
	// OpenSSL and the base64 program wrap their lines.
	for _, width := range []int{64, 76} {
		for line := range slices.Chunk([]byte(all[1]), width) {
			all = append(all, string(line))
		}
	}
	return all
}
