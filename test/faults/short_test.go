//go:build linux && !faults

package faults

// buildTags returns none: a short run shares its binaries with the other suites, so clocks cannot jump.
func buildTags() []string { return nil }
