// Package release compares the releases of Waypoint. It must not know the cluster.
package release

import "fmt"

// base is above each of the three numbers of a release.
const base = 1000

// Ordinal returns a number that rises with each release, such as 7001 for "0.7.1". A suffix such as "-dev" does not count.
// It returns 0 for a text that is no release.
func Ordinal(release string) int {
	var major, minor, patch uint16
	if _, err := fmt.Sscanf(release, "%d.%d.%d", &major, &minor, &patch); err != nil || max(major, minor, patch) >= base {
		return 0
	}
	return (int(major)*base+int(minor))*base + int(patch)
}

// Series is like Ordinal, but the same for all patch releases of a minor release.
func Series(release string) int { return Ordinal(release) / base }

// IsOlder reports whether a release precedes another one. An unknown release precedes none.
func IsOlder(release, other string) bool {
	return Ordinal(release) > 0 && Ordinal(release) < Ordinal(other)
}
