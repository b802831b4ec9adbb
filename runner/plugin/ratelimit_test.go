package plugin

import "testing"

func TestOnlyARegistrysRateLimitGetsItsRemedy(t *testing.T) {
	for failure, want := range map[string]bool{
		"toomanyrequests: slow down": true,
		"error from registry: You have reached your unauthenticated pull rate limit.":                   true,
		"error from registry: Rate exceeded":                                                            true,
		"unexpected status from HEAD request to https://r.test/v2/a/manifests/1: 429 Too Many Requests": true,
		"npm error 429 Too Many Requests - GET https://r.test/left-pad":                                 false,
		"unexpected status from GET request to https://r.test/v2/a/blobs/sha256:429: 404 Not Found":     false,
	} {
		if hint := PullHint(t.Context(), failure); (hint != "") != want {
			t.Errorf("%s: %q", failure, hint)
		}
	}
}
