package generate

import (
	"encoding/base64"
	"regexp"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"waypoint/test/must"
)

func TestValuesHaveTheirForms(t *testing.T) {
	forms := map[Kind]string{
		Password:        `[A-Za-z][A-Za-z0-9]{31}`,
		PasswordSymbols: `[a-z][\w.~-]{31}`,
		User:            `[a-z][a-z0-9]{15}`,
		Hex:             `[0-9a-f]{64}`,
		Base64:          `[A-Za-z0-9+/]{43}=`,
		UUID:            `[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}`,
		Port:            `2\d{4}`,
		Timestamp:       `\d{10}`,
		JWT:             `ey[\w-]+\.ey[\w-]+\.[\w-]{43}`,
	}
	for _, kind := range Kinds() {
		recipe, err := NewRecipe(kind, nil)
		must.NoError(t, err)
		example, err := recipe.Example()
		must.NoError(t, err)
		seen := map[string]bool{example: true}
		for range 20 {
			value, err := recipe.Make(time.Now(), "")
			must.NoError(t, err)
			seen[value] = true
		}
		form := regexp.MustCompile("^" + forms[kind] + "$")
		for value := range seen {
			if !form.MatchString(value) {
				t.Errorf("%s: %q", kind, value)
			}
		}
		if kind.IsSecret() && len(seen) != 21 {
			t.Errorf("%s: only %d of 21 values differ", kind, len(seen))
		}
	}
}

func TestPasswordsWithSymbolsHaveEachClass(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		length := rapid.IntRange(4, 40).Draw(t, "length")
		password := passwordWithSymbols(func(n int) int { return rapid.IntRange(0, n-1).Draw(t, "choice") }, length)
		for _, class := range []string{lower, upper, digits, symbols} {
			if len(password) != length || !strings.ContainsAny(password, class) {
				t.Fatalf("%q needs %d characters, and one of %s", password, length, class)
			}
		}
	})
}

func TestTokensHaveTheirClaimsAndSignature(t *testing.T) {
	const key = "key"
	const madeWithPython = "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJleHAiOjIsImlhdCI6MX0.P1LI0daxZo3cxvYU9M16KvYxgnrn6RTA88fWh3iG7VA"
	token, err := Recipe{Kind: JWT, SignedWith: "key", Claims: `{"iat":1,"exp":2}`}.Make(time.Now(), key)
	if err != nil || token != madeWithPython {
		t.Errorf("the token is %s: %v", token, err)
	}
	for claims, want := range map[string]string{
		`{"role":"anon"}`:          `{"exp":4855673600,"iat":1700000000,"role":"anon"}`,
		`{"iat":5}`:                `{"exp":4855673600,"iat":5}`,
		`{"exp":9007199254740993}`: `{"exp":9007199254740993,"iat":1700000000}`,
	} {
		recipe := Recipe{Kind: JWT, SignedWith: "key", Claims: claims}
		token, err := recipe.Make(time.Unix(1700000000, 0), key)
		must.NoError(t, err)
		payload, err := base64.RawURLEncoding.DecodeString(strings.Split(token, ".")[1])
		if err != nil || string(payload) != want {
			t.Errorf("the claims are %s, want %s: %v", payload, want, err)
		}
		if !recipe.IsCurrentToken(token, key) || recipe.IsCurrentToken(token, "another key") {
			t.Errorf("%s: the key of the token is not recognized", claims)
		}
		recipe.Claims = `{"role":"admin"}`
		if recipe.IsCurrentToken(token, key) {
			t.Errorf("%s: changed claims are not noticed", claims)
		}
	}
}
