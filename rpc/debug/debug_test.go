package debug

import (
	"testing"

	"waypoint/internal/ids"
	"waypoint/internal/token"
)

func TestRedactLeavesOnlyWhatIsNoSecret(t *testing.T) {
	user := token.New().Text(ids.New())
	for text, want := range map[string]string{
		`error="Post \"https://ann:p@ss@loki.example.com:3100/push?key=1\": EOF"`: `error="Post \"https://loki.example.com:3100\": EOF"`,
		"send to https://hooks.example.com/T0/secret failed":                      "send to https://hooks.example.com failed",
		"-join-token=wpj_eyJjbHVz.c2VjcmV0 was refused":                           "-join-token=wpj_*** was refused",
		"token " + user:                     "token " + token.Mask(user),
		"dial tcp 10.0.0.1:9701: timed out": "dial tcp 10.0.0.1:9701: timed out",
	} {
		if got := redact(text); got != want {
			t.Errorf("redact(%q) = %q, want %q", text, got, want)
		}
	}
}
