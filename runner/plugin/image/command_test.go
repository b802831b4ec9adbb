package image

import (
	"slices"
	"testing"
)

func TestEntrypointIsAddedOnce(t *testing.T) {
	for _, original := range [][]string{nil, {"/app"}, {"/bin/sh", "-c", "exec app"}} {
		added := AddEntrypoint(original)
		if !StartsEntrypoint(added) || !slices.Equal(added[1:], original) || !slices.Equal(AddEntrypoint(added), added) {
			t.Errorf("%q became %q", original, added)
		}
	}
}
