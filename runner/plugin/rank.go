package plugin

import (
	"strconv"

	"waypoint/internal/rank"
)

// Limits are the most that each container of a preview may use. A field that is 0 stands for the platform's default.
type Limits struct {
	MemoryBytes int64
	NanoCPUs    int64
	Pids        int64
}

// IsCustom reports whether any limit is set. The receiver may be nil. Only such limits belong in a digest of settings,
// so that what was deployed before previews had limits does not look changed.
func (l *Limits) IsCustom() bool { return l != nil && *l != Limits{} }

// Class returns the class of the app's instances.
func (a App) Class(keepsData bool) rank.Class {
	switch {
	case a.PreviewLimits != nil:
		return rank.Preview
	case keepsData:
		return rank.Data
	}
	return rank.App
}

// OOMScoreVariable returns the variable, as "NAME=value", with which the entrypoint gives an instance the score of its
// class. Containers need it too, because a swarm can set the score only since Docker 27.
func OOMScoreVariable(class rank.Class) string {
	return EnvOOMScoreAdj + "=" + strconv.Itoa(class.OOMScoreAdj())
}

// EnvOOMScoreAdj is the name of the variable that OOMScoreVariable returns.
const EnvOOMScoreAdj = "WAYPOINT_ENTRYPOINT_OOM_SCORE_ADJ"
