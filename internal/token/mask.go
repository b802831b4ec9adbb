package token

import "strings"

const (
	// secretLength is the length of the secret in a token's text.
	secretLength = 43
	// minID is the length of a ULID. Shorter IDs are not in use, and "wp1_wc_orders" is a table of WordPress.
	minID = 26
	// MaxLength is the length of the longest text of a token, in bytes.
	MaxLength = len(prefix) + maxID + 1 + secretLength
)

// Masker replaces the secrets of tokens in a stream by asterisks. It keeps nothing back, and every byte stays at
// its offset. The zero Masker is at the beginning of a stream.
type Masker struct {
	matched int  // bytes of the prefix that were just seen
	inID    bool // the whole prefix was seen, and the ID has not ended
	id      int  // bytes of the ID so far
	secret  int  // bytes that may still belong to a secret
}

// Mask returns the next part of the stream without secrets. It does not change part.
func (m *Masker) Mask(part []byte) []byte {
	masked := make([]byte, len(part))
	for i, c := range part {
		masked[i] = c
		if m.inSecret(c) {
			masked[i] = '*'
		}
	}
	return masked
}

// Skip tells the masker that a part of the stream is missing, so that the next bytes may be the end of a token.
func (m *Masker) Skip() { *m = Masker{secret: MaxLength} }

// inSecret reads a byte, and reports whether it belongs to a secret.
func (m *Masker) inSecret(c byte) bool {
	secret := m.secret > 0 && isBase64(c)
	if secret {
		m.secret--
	} else {
		m.secret = 0
	}
	switch {
	case !m.inID:
	case c == '_' && m.id >= minID:
		m.inID, m.secret = false, secretLength
	case c == '_' || c <= ' ' || m.id == maxID:
		m.inID = false
	default:
		m.id++
	}
	// A prefix counts anywhere, also within what has looked like another token.
	switch c {
	case prefix[m.matched]:
		m.matched++
	case prefix[0]:
		m.matched = 1
	default:
		m.matched = 0
	}
	if m.matched == len(prefix) {
		m.matched = 0
		m.inID = true
		m.id = 0
	}
	return secret
}

func isBase64(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_'
}

// Mask returns a text without the secrets of tokens.
func Mask(text string) string {
	if !strings.Contains(text, prefix) {
		return text
	}
	return string(new(Masker).Mask([]byte(text)))
}

// Find returns the whole tokens in a text, at most limit.
func Find(text string, limit int) []string {
	var tokens []string
	for len(tokens) < limit {
		_, rest, found := strings.Cut(text, prefix)
		if !found {
			break
		}
		id, _, _ := strings.Cut(rest, "_")
		candidate := prefix + rest[:min(len(rest), min(len(id), maxID)+1+secretLength)]
		if _, _, err := Parse(candidate); err == nil {
			tokens = append(tokens, candidate)
		}
		text = rest
	}
	return tokens
}

// Unmask puts tokens back into a result of Mask.
func Unmask(text string, tokens []string) string {
	var pairs []string
	for _, whole := range tokens {
		pairs = append(pairs, Mask(whole), whole)
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
