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
		return false // The code that uses the login will report the error.
	}
	login, err := decodeLogin(encoded)
	if err != nil {
		return false
	}
	// These user names stand for a password that is a short-lived token.
	usersOfTokens := []string{
		"AWS",                                  // Amazon ECR: 12 hours
		"oauth2accesstoken",                    // Google: 1 hour
		"_dcgcloud_token",                      // Google: 1 hour
		"00000000-0000-0000-0000-000000000000", // Azure: 3 hours
		"gitlab-ci-token",                      // GitLab: until the CI job ends
		"cr_temp_user",                         // Alibaba Cloud: 1 hour
	}
	hasToken := login.IdentityToken != "" || login.RegistryToken != ""
	isFromGitHubActions := strings.HasPrefix(login.Password, "ghs_")
	return slices.Contains(usersOfTokens, login.Username) || hasToken || isFromGitHubActions ||
		expiringJWT(login.Password)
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
