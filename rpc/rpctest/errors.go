package rpctest

import (
	"strings"
	"testing"

	"waypoint/errs"
)

// WantError ends the test unless err is of the kind and contains all the words.
func WantError(t testing.TB, err error, kind errs.Kind, words ...string) {
	t.Helper()
	if !errs.Is(err, kind) {
		t.Fatalf("error %v, want kind %v", err, kind)
	}
	for _, word := range words {
		if !strings.Contains(err.Error(), word) {
			t.Fatalf("error %q does not say %q", err, word)
		}
	}
}
