package deploymentpb

import (
	"slices"
	"time"
)

// ConsoleLease is how long a session's lease of a console lasts unless it is renewed.
const ConsoleLease = time.Minute

// IsOpen reports whether a session has a lease at a time. The console may be nil.
func (c *Console) IsOpen(now time.Time) bool {
	return slices.ContainsFunc(c.GetLeases(), func(l *Console_Lease) bool { return l.GetUntil().AsTime().After(now) })
}
