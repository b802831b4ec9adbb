//go:build !break_fencing

package runner

// fences makes a node refuse the end of an attempt that is over, before the state machine would. It is false only in
// builds with the tag break_fencing, which prove that the fault suite detects the defect.
const fences = true
