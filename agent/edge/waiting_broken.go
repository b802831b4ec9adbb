//go:build break_waiting

package edge

// waitsForCopies is broken on purpose: answers leave before a copy has their writes. Tests build this to show that the
// fault suite notices; see waiting.go.
const waitsForCopies = false
