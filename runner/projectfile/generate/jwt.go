package generate

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"
)

const (
	tokenHeader = `{"alg":"HS256","typ":"JWT"}`
	// tokenYears is how long a token is valid by default. Such tokens are API keys, which nothing would renew.
	tokenYears = 100
)

// newToken returns a JWT that is signed with HS256. It adds the claims iat and exp if they are missing.
func newToken(claims string, issued time.Time, key string) (string, error) {
	all := map[string]any{"iat": issued.Unix(), "exp": issued.UTC().AddDate(tokenYears, 0, 0).Unix()}
	if claims != "" {
		var given map[string]any
		decoder := json.NewDecoder(strings.NewReader(claims))
		decoder.UseNumber()
		if err := decoder.Decode(&given); err != nil {
			return "", fmt.Errorf("read the claims: %w", err)
		}
		maps.Copy(all, given)
	}
	payload, err := json.Marshal(all)
	if err != nil {
		return "", fmt.Errorf("encode the claims: %w", err)
	}
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(tokenHeader)) + "." + encode(payload)
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil)), nil
}

// IsCurrentToken reports whether a token has the claims of the recipe, and is signed with the key. A recipe without
// SignedWith accepts any signature.
func (r Recipe) IsCurrentToken(token, key string) bool {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return false
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return false
	}
	var times struct {
		IssuedAt  int64 `json:"iat"`
		ExpiresAt int64 `json:"exp"`
	}
	_ = json.Unmarshal(payload, &times) // Times of other types are from the recipe.
	// The token is made again for the time at which it was issued. If the recipe sets iat, only exp shows that time.
	for _, issued := range []time.Time{
		time.Unix(times.IssuedAt, 0),
		time.Unix(times.ExpiresAt, 0).UTC().AddDate(-tokenYears, 0, 0),
	} {
		again, err := newToken(r.Claims, issued, key)
		sameClaims := err == nil && strings.Split(again, ".")[1] == parts[1]
		if sameClaims && (r.SignedWith == "" || again == token) {
			return true
		}
	}
	return false
}
