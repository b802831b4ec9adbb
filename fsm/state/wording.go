package state

// Reworded returns the text of release 0.4 until all servers have release 0.5, and then the present one. The state
// machine stores some texts and remembers its refusals, so all servers must choose the same words.
func (tx *Tx) Reworded(before7, present string) string {
	if tx.Meta().NodeVersion < 7 {
		return before7
	}
	return present
}
