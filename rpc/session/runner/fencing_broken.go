//go:build break_fencing

package runner

// fences is broken on purpose; see fencing.go.
const fences = false
