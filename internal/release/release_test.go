package release

import "testing"

func TestReleasesAreOrderedByTheirNumbers(t *testing.T) {
	rising := []string{"0.1.0", "0.6.0", "0.6.1", "0.7.0-dev", "0.9.12", "0.10.0", "1.0.0"}
	for i, a := range rising {
		for j, b := range rising {
			if got := IsOlder(a, b); got != (i < j) {
				t.Errorf("IsOlder(%q, %q) = %t, want %t", a, b, got, i < j)
			}
		}
	}

	for _, text := range []string{"", "unknown", "1.2", "-1.0.0", "1.1000.0", "v1.2.3"} {
		if got := Ordinal(text); got != 0 || IsOlder(text, "9.0.0") {
			t.Errorf("Ordinal(%q) = %d, want 0, and no place in the order", text, got)
		}
	}
}
