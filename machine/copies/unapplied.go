package copies

import (
	"slices"

	"waypoint/errs"
	"waypoint/machine/btrfs"
)

// This file is about a copy whose store cannot apply its log. That log may be the only holder of confirmed rounds, so a
// takeover waits for such a confirmer as for one whose store does not open. The copy confirms nothing more, and reports
// damage. The writer then rebuilds it, but only with a round that is no older than those in the log.

// unappliedFile stands for the log in the list of damaged files.
const unappliedFile = "(its newest changes)"

// noteUnapplied returns the rounds that the store has failed to apply, and why. It records them as damage, until the
// store succeeds after all.
func noteUnapplied(h *holder, files *btrfs.Volume) (rounds, error) {
	names, failure := files.Unapplied()
	known := h.service.health.get().of(h.id).Damage
	isRecorded := known != nil && slices.Equal(known.Files, []string{unappliedFile})
	if failure == nil {
		if isRecorded {
			h.service.health.changeVolume(h.id, func(v *volumeHealth) { v.Damage = nil })
		}
		return nil, nil
	}
	if known == nil {
		h.service.health.changeVolume(h.id, func(v *volumeHealth) { v.Damage = &damage{Files: []string{unappliedFile}} })
	}
	return roundsNamed(names), errs.New(errs.Unavailable, "%w", failure)
}
