package lifecycle

import (
	"fmt"
	"slices"

	"waypoint/api/copiespb"
	"waypoint/api/volumepb"
)

// planCopies adds what happens to a volume with copies whose writer leaves. It reports false if no copy remains, so
// that only a backup can bring the volume back.
func (d departure) planCopies(s *Summary, record *volumepb.Volume) bool {
	v := record.GetCopies()
	name := "volume " + path(VolumeRef(record))
	leaves := func(machine string) bool { return slices.Contains(d.hosts, machine) && !d.removed }
	stays := func(h *copiespb.Holder) bool { return !leaves(h.GetMachine()) && !h.GetLeaving() }
	hasCopy := slices.ContainsFunc(v.GetHolders(), stays)
	canTakeOver := v.SurvivesWithout(func(machine string) bool {
		return leaves(machine) || !d.cluster.Machine(machine).GetUp()
	})
	switch {
	case v == nil || v.GetRemoved():
		return false
	case !leaves(v.GetWriter()) && hasCopy && !(d.recovers && IsStranded(v)):
	case d.alive && (hasCopy || getsCopy(v, d.hasSuccessor)):
		s.step("Hand %s over to a machine with a copy. Requests wait meanwhile, and nothing is lost.", name)
	case d.alive:
		loss := lostVolume(record, false)
		loss.Text = fmt.Sprintf("the files of %s, of which no other machine has a copy", name)
		loss.Avoid = `add a machine that has btrfs with "waypoint machine add"`
		if v.GetOptions().GetCopies() == 1 {
			loss.Avoid = "raise copies in the volume's block; a fork or a preview can be destroyed and made again"
		}
		s.Losses = append(s.Losses, loss)
	case !hasCopy:
		return false
	case canTakeOver && !d.stale:
		s.step("Let a copy take over %s. It has all confirmed writes.", name)
	default:
		if d.recovers {
			s.step("Let %s go on from its newest remaining copy, if you accept the loss.", name)
		} else {
			s.step("Print the command with which %s goes on from its newest remaining copy.", name)
		}
		text := fmt.Sprintf("perhaps the newest writes to %s, because no remaining copy is known to have all", name)
		s.Losses = append(s.Losses, Loss{Text: text, dataID: v.GetId()})
	}
	return true
}

// copiesBeside returns the ID of a volume with copies that an app mounts together with a plain volume, or "".
func (c *Cluster) copiesBeside(plain *volumepb.Volume) string {
	ref := VolumeRef(plain)
	for _, app := range c.Apps {
		d := app.GetDeployment()
		mounted := d.GetStorage().GetMountedCopies()
		if scopeFlags(d.GetApp()) != scopeFlags(ref) || len(mounted) == 0 || plain.GetCopies() != nil {
			continue
		}
		for _, v := range d.GetStorage().GetVolumes() {
			if v.GetName() == ref.GetApp() {
				return mounted[0]
			}
		}
	}
	return ""
}

// IsStranded reports whether the writer of a volume was removed, and no copy can take over without the user's consent.
func IsStranded(v *copiespb.Volume) bool {
	return isStrandedWithout(v, func(string) bool { return false })
}

// isStrandedWithout is IsStranded for as long as some further machines do not answer.
func isStrandedWithout(v *copiespb.Volume, isDown func(machine string) bool) bool {
	if v == nil || v.GetRemoved() || v.Holder(v.GetWriter()) != nil {
		return false
	}

	isMissing := func(machine string) bool { return v.Holder(machine) == nil || isDown(machine) }
	h := v.GetHandover()
	if v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && h.GetRound() != nil {
		return isMissing(h.GetSource())
	}
	isAccepted := v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && h.GetReason() == copiespb.Handover_REASON_FORCED
	return !isAccepted && !v.SurvivesWithout(isMissing)
}

// Takeovers returns the commands that bring back the volumes whose writer was removed, and which no copy takes over.
func (c *Cluster) Takeovers() (todos []*Todo) {
	isDown := func(machine string) bool { return !c.Machine(machine).GetUp() }
	for _, record := range c.Volumes {
		v := record.GetCopies()
		if !isStrandedWithout(v, isDown) {
			continue
		}

		ref := VolumeRef(record)
		text := fmt.Sprintf("The apps with volume %s stay down", path(ref))
		if !IsStranded(v) {
			text += " until the machines with its copies are back"
		}
		todos = append(todos, &Todo{
			Text:     text + ". To go on with its newest remaining copy, which may lack confirmed writes, run:",
			Commands: []string{fmt.Sprintf("waypoint volume move %s -accept-loss %s", ref.GetApp(), scopeFlags(ref))},
		})
	}
	return todos
}

// IsLeaving reports whether a machine that is being removed must still hand a volume over. If the machine has no
// successor, a volume without another holder is given up.
func IsLeaving(v *copiespb.Volume, machine string, hasSuccessor bool) bool {
	hasHeir := getsCopy(v, hasSuccessor) || len(v.GetHolders()) > 1
	return v.GetWriter() == machine && hasHeir && !v.GetRemoved() && v.GetFill() == nil
}

// getsCopy reports whether the successor of a machine gets a copy of a volume that has no other holder.
func getsCopy(v *copiespb.Volume, hasSuccessor bool) bool {
	return hasSuccessor && v.GetOptions().GetCopies() != 1
}
