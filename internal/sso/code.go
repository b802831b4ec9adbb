package sso

import (
	"crypto/rand"
	"crypto/sha256"
	"strings"
	"time"
)

const (
	// CodeLifetime is how long a login code is valid.
	CodeLifetime = 5 * time.Minute
	// alphabet is Crockford's base 32, which has no letters that look like digits.
	alphabet = "0123456789ABCDEFGHJKMNPQRSTVWXYZ"
)

// NewCode returns a login code for a person to type, with 60 random bits: "7K2M-Q9XD-04TB".
func NewCode() string {
	code := make([]byte, 12)
	rand.Read(code) // never fails: the runtime ends the process instead
	for i, b := range code {
		code[i] = alphabet[int(b)%len(alphabet)]
	}
	return string(code[:4]) + "-" + string(code[4:8]) + "-" + string(code[8:])
}

// HashCode returns the hash in the record of a login code, however it was typed.
func HashCode(code string) []byte {
	plain := strings.NewReplacer("-", "", " ", "", "O", "0", "I", "1", "L", "1").Replace(strings.ToUpper(code))
	sum := sha256.Sum256([]byte(plain))
	return sum[:]
}
