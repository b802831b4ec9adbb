package metrics

import (
	"slices"

	"waypoint/api/copiespb"
	"waypoint/fsm/state"
)

// copies returns the metrics of the volumes with copies, and of the stores that keep them. Only the leader shows these
// metrics, so that a problem raises only one alert.
func (c Config) copies() []family {
	each := func(name, help string, value func(*state.Tx, *copiespb.Volume) float64) family {
		return gauges(name, help, func(emit emit) {
			tx := c.Store.Read()
			for _, v := range tx.AllCopies() {
				matters := !tx.CopiesLeft(v) && !tx.IsDisposable(v.GetProject(), v.GetWorkspace())
				if c.leads() && !v.GetRemoved() && v.GetFill() == nil && matters {
					emit(value(tx, v), v.GetProject(), v.GetWorkspace(), v.GetName())
				}
			}
		}, "project", "workspace", "name")
	}
	has := func(kind string) func(*state.Tx, *copiespb.Volume) float64 {
		return func(tx *state.Tx, v *copiespb.Volume) float64 {
			isOfKind := func(t state.Trouble) bool { return t.Kind == kind }
			return number(slices.ContainsFunc(tx.CopiesTroubles(v, c.Now()), isOfKind))
		}
	}
	store := func(name, help string, value func(*copiespb.StoreFacts) uint64) family {
		return gauges(name, help, func(emit emit) {
			for _, m := range c.Store.Read().Machines() {
				if facts := m.GetFacts().GetStore(); c.leads() && facts.GetLimitBytes() > 0 {
					emit(float64(value(facts)), m.GetName())
				}
			}
		}, "machine")
	}
	return []family{
		each("waypoint_volume_stopped", "1 if a volume with copies has no primary machine that can write.",
			has(state.TroubleStopped)),
		each("waypoint_volume_alone", "1 if the primary machine of a volume confirms writes without a copy.",
			has(state.TroubleAlone)),
		each("waypoint_volume_behind", "1 if a copy of a volume is behind or does not answer.",
			has(state.TroubleBehind)),
		each("waypoint_volume_damaged", "1 if a machine has damaged files of a volume.", has(state.TroubleDamaged)),
		each("waypoint_volume_takeover_timestamp_seconds",
			"Start of a volume's last handover if that was a takeover, and otherwise 0.", takeoverTime),
		store("waypoint_volume_store_used_bytes", "Space that a machine's store of volumes uses.",
			(*copiespb.StoreFacts).GetUsedBytes),
		store("waypoint_volume_store_limit_bytes", "Size to which a machine's store of volumes can grow.",
			(*copiespb.StoreFacts).GetLimitBytes),
	}
}

func takeoverTime(_ *state.Tx, v *copiespb.Volume) float64 {
	if v.GetHandover().GetReason() != copiespb.Handover_REASON_TAKEOVER {
		return 0
	}
	return float64(v.GetHandover().GetStartedAt().GetSeconds())
}
