package registry

import (
	"encoding/base64"
	"testing"

	"waypoint/runner/plugin"
	"waypoint/test/must"
)

func TestLoginsThatExpire(t *testing.T) {
	noLogins(t)
	jwt := func(claims string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(claims)) + ".c2ln"
	}
	for login, want := range map[Auth]bool{
		{}:                                   false,
		{Username: user, Password: password}: false,
		{Username: user, Password: "a.b.c"}:  false,
		{Username: user, Password: jwt(`{"sub":"robot"}`)}:          false,
		{Username: user, Password: jwt(`{"exp":1900000000}`)}:       true,
		{Username: "AWS", Password: password}:                       true,
		{Auth: base64.StdEncoding.EncodeToString([]byte("AWS:pw"))}: true,
		{Username: user, Password: "ghs_0123"}:                      true,
		{IdentityToken: "refresh"}:                                  true,
	} {
		encoded, err := encodeLogin("", "", "", &login)
		must.NoError(t, err)
		if got := LoginExpires(&plugin.Artifact{Image: &plugin.Image{Name: "registry.example.com/web:1", Pushed: true, Login: encoded}}); got != want {
			t.Errorf("%+v expires: %t", login, got)
		}
	}
}
