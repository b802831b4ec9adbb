// Package generate makes the values of variables with the attribute "generate". It must not know project files, nor
// where the values are kept.
package generate

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Kind is a kind of values, as the project file names it.
type Kind string

// The kinds of values.
const (
	Password        Kind = "password"
	PasswordSymbols Kind = "password_symbols"
	User            Kind = "user"
	Hex             Kind = "hex"
	Base64          Kind = "base64"
	UUID            Kind = "uuid"
	Port            Kind = "port"
	Timestamp       Kind = "timestamp"
	JWT             Kind = "jwt"
)

// MaxLength is the highest length of a recipe.
const MaxLength = 4096

const (
	lower  = "abcdefghijklmnopqrstuvwxyz"
	upper  = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	digits = "0123456789"
	hex    = digits + "abcdef"
	// symbols need no quoting in URLs, shells or YAML, where people put passwords without any.
	symbols = "-_.~"

	// Generated ports lie below the ports that Linux gives to outgoing connections.
	firstPort = 20000
	portCount = 10000
)

// Kinds lists all kinds.
func Kinds() []Kind {
	return []Kind{Password, PasswordSymbols, User, Hex, Base64, UUID, Port, Timestamp, JWT}
}

// IsSecret reports whether values of the kind are hidden by default.
func (k Kind) IsSecret() bool { return k != User && k != Port && k != Timestamp }

// DefaultLength returns the length of the kind's values if none is given, or 0 if they cannot be given one.
func (k Kind) DefaultLength() int {
	switch k {
	case Password, PasswordSymbols, Base64:
		return 32
	case User:
		return 16
	case Hex:
		return 64
	}
	return 0
}

// Recipe says how a value is made.
type Recipe struct {
	Kind Kind
	// Length counts characters, or for Base64 the random bytes. It is 0 for the kinds that have no length.
	Length int
	// SignedWith names the variable whose value signs a JWT. If it is empty, the key is random.
	SignedWith string
	// Claims are the claims of a JWT, as a JSON object. They may be empty.
	Claims string
}

// NewRecipe returns the recipe for a kind. A nil length stands for the default. Errors are sentences about the
// attributes of the variable, without the period.
func NewRecipe(kind Kind, length *int) (Recipe, error) {
	recipe := Recipe{Kind: kind, Length: kind.DefaultLength()}
	if !slices.Contains(Kinds(), kind) {
		return recipe, fmt.Errorf(`"generate" must be one of %q`, Kinds())
	}
	if length == nil {
		return recipe, nil
	}
	if recipe.Length == 0 {
		return recipe, errors.New("a generated " + string(kind) + ` has no "length": remove that attribute`)
	}
	shortest := 1
	if kind == PasswordSymbols {
		shortest = 4 // It has one character of each class.
	}
	if *length < shortest || *length > MaxLength {
		return recipe, fmt.Errorf(`"length" must be between %d and %d`, shortest, MaxLength)
	}
	recipe.Length = *length
	return recipe, nil
}

// String describes the recipe for users. The cluster stores the text, so it must not change for an equal recipe.
func (r Recipe) String() string {
	if r.Length == 0 {
		return string(r.Kind)
	}
	return fmt.Sprintf("%s of length %d", r.Kind, r.Length)
}

// Make returns a new value. The key is the value of the variable SignedWith.
func (r Recipe) Make(now time.Time, key string) (string, error) {
	if r.Kind == JWT && r.SignedWith == "" {
		key = rand.Text()
	}
	return r.make(randomBelow, now, key)
}

// Example returns a value that has the form of the recipe's values, and is always the same.
func (r Recipe) Example() (string, error) {
	return r.make(func(n int) int { return 1 % n }, time.Unix(1<<30, 0), "example")
}

// chooser returns a number from 0 to n-1.
type chooser func(n int) int

func randomBelow(n int) int {
	chosen, _ := rand.Int(rand.Reader, big.NewInt(int64(n))) // The system's generator never returns an error.
	return int(chosen.Int64())
}

// text returns a text of n characters from an alphabet.
func (choose chooser) text(alphabet string, n int) string {
	var b strings.Builder
	for range n {
		b.WriteByte(alphabet[choose(len(alphabet))])
	}
	return b.String()
}

func (r Recipe) make(choose chooser, now time.Time, key string) (string, error) {
	switch r.Kind {
	case Password:
		// A password begins with a letter, so that no program takes it for a number.
		return choose.text(lower+upper, 1) + choose.text(lower+upper+digits, r.Length-1), nil
	case PasswordSymbols:
		return passwordWithSymbols(choose, r.Length), nil
	case User:
		return choose.text(lower, 1) + choose.text(lower+digits, r.Length-1), nil
	case Hex:
		return choose.text(hex, r.Length), nil
	case Base64:
		data := make([]byte, r.Length)
		for i := range data {
			data[i] = byte(choose(256))
		}
		return base64.StdEncoding.EncodeToString(data), nil
	case UUID:
		return fmt.Sprintf("%s-%s-4%s-%s%s-%s", choose.text(hex, 8), choose.text(hex, 4), choose.text(hex, 3),
			choose.text("89ab", 1), choose.text(hex, 3), choose.text(hex, 12)), nil
	case Port:
		return strconv.Itoa(firstPort + choose(portCount)), nil
	case Timestamp:
		return strconv.FormatInt(now.Unix(), 10), nil
	case JWT:
		return newToken(r.Claims, now, key)
	}
	return "", fmt.Errorf("unknown kind %q", r.Kind)
}

// passwordWithSymbols has each class of characters, as apps with rules for passwords demand. It begins with a letter,
// so that no program takes it for an option.
func passwordWithSymbols(choose chooser, length int) string {
	rest := []byte(choose.text(lower+upper+digits+symbols, length-4))
	for _, class := range []string{upper, digits, symbols} {
		rest = slices.Insert(rest, choose(len(rest)+1), class[choose(len(class))])
	}
	return choose.text(lower, 1) + string(rest)
}
