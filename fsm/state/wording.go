package state

import "strings"

// Reworded returns the text of release 0.4 until all servers have release 0.5, and then the present one. The state
// machine stores some texts and remembers its refusals, so all servers must choose the same words.
func (tx *Tx) Reworded(before7, present string) string {
	if tx.Meta().NodeVersion < 7 {
		return before7
	}
	return present
}

// Advising returns a text that names "waypoint restore". Until all servers have release 0.6, that command lacks some flags,
// and the text names the superseded one of a group instead, as it did then.
func Advising(tx *Tx, group, text string) string {
	if tx.Meta().NodeVersion < 8 {
		return strings.ReplaceAll(text, "waypoint restore", "waypoint "+group+" restore")
	}
	return text
}
