package registry

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"

	"waypoint/runner/plugin"
)

// LoginExpires reports whether the login with which engines pull an artifact's image is of a kind that lasts only for
// minutes or hours. A swarm keeps the login of a service for good, so a machine that takes over later could not pull.
func LoginExpires(a *plugin.Artifact) bool {
	if a.Image == nil || !a.Image.Pushed {
		return false
	}
	encoded, err := EngineLogin(a.Image.Name, a)
	if err != nil {
		return false // whoever uses the login reports that
	}
	login, err := decodeLogin(encoded)
	if err != nil {
		return false
	}
	usersOfTokens := []string{
		"AWS",                                  // ECR: 12 hours
		"oauth2accesstoken", "_dcgcloud_token", // Google: 1 hour
		"00000000-0000-0000-0000-000000000000", // Azure: 3 hours
		"gitlab-ci-token",                      // until the CI job ends
		"cr_temp_user",                         // Alibaba Cloud: 1 hour
	}
	return slices.Contains(usersOfTokens, login.Username) || login.IdentityToken != "" || login.RegistryToken != "" ||
		strings.HasPrefix(login.Password, "ghs_") || expiringJWT(login.Password) // ghs_: of a job of GitHub Actions
}

// expiringJWT reports whether a password is a JSON Web Token with an expiration time.
func expiringJWT(password string) bool {
	parts := strings.Split(password, ".")
	if len(parts) != 3 {
		return false
	}
	var claims struct{ Exp float64 }
	text, err := base64.RawURLEncoding.DecodeString(parts[1])
	return err == nil && json.Unmarshal(text, &claims) == nil && claims.Exp > 0
}
