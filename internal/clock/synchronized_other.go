//go:build !linux

package clock

// Synchronized is true, because other systems cannot be asked, and keep their clocks right by default.
func Synchronized() bool { return true }
