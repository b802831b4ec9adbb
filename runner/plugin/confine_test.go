package plugin

import "testing"

func TestOnlyAMissingLoginGetsTheHintAboutLogins(t *testing.T) {
	confined := WithoutLogins(t.Context(), "shop")
	for failure, want := range map[string]bool{
		"pull access denied for acme/web, repository does not exist or may require 'docker login'": true,
		`Head "https://registry.test/v2/web/manifests/1": denied`:                                  true,
		`Head "https://registry.test/v2/web/manifests/1": no basic auth credentials`:               true,
		"unexpected status from HEAD request: 403 Forbidden":                                       true,
		"failed to fetch anonymous token: 401 Unauthorized":                                        true,
		"connect: network is unreachable":                                                          false,
		"manifest unknown":                                                                         false,
		"/bin/sh: ./build: Permission denied":                                                      false,
	} {
		if hint := LoginsHint(confined, failure); (hint != "") != want {
			t.Errorf("%s: the hint is %q", failure, hint)
		}
		if hint := LoginsHint(t.Context(), failure); hint != "" {
			t.Errorf("%s: a job with the runner's logins gets %q", failure, hint)
		}
	}
}
