//go:build !break_waiting

package edge

// waitsForCopies makes answers wait until the writes behind them are on a second machine. It is false only in builds
// with the tag break_waiting, which prove that the fault suite detects the defect.
const waitsForCopies = true
