package machine

import (
	"time"

	"waypoint/fsm/state"
)

// silenceLimit is longer than a machine service needs to restart, or to turn to another server.
const silenceLimit = 6 * heartbeat

// Silent returns the names of the machines whose services have not watched at this server lately. A service runs if any
// server leaves it out.
func (s *Service) Silent(tx *state.Tx) (names []string) {
	for _, m := range tx.Machines() {
		heardAt := s.startedAt
		if at, hasWatched := s.watchedAt.Load(m.GetTokenId()); hasWatched {
			heardAt = at.(time.Time)
		}
		if time.Since(heardAt) > silenceLimit {
			names = append(names, m.GetName())
		}
	}
	return names
}
