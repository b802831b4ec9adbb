package handover

import (
	"cmp"
	"slices"
	"strings"

	"waypoint/api/copiespb"
	"waypoint/errs"
	"waypoint/internal/placement"
)

// Create gives a new volume its first generation. Without a writer, it joins the other volumes of its workspace. Next
// adds the holders. The error is of kind Invalid if the volume can only be a plain one. Create changes v.
func (w World) Create(v *copiespb.Volume, others []*copiespb.Volume) error {
	const remedy = `see "waypoint machine check", or set copies = 1 in the volume's block`
	isStorable := func(m Machine) bool { return m.Storable }
	switch {
	case !slices.ContainsFunc(w.Machines, isStorable):
		return errs.New(errs.Invalid, "no machine of the cluster can keep volume %s with copies: %s",
			v.GetName(), remedy)
	case v.GetWriter() != "" && !w.machine(v.GetWriter()).Storable:
		return errs.New(errs.Invalid, "volume %s belongs on machine %s, which cannot keep volumes with copies: %s",
			v.GetName(), v.GetWriter(), remedy)
	}
	v.Writer = cmp.Or(v.GetWriter(), w.firstWriter(v, others))
	switch {
	case v.GetWriter() == "":
		return errs.New(errs.Conflict, "no machine that could keep volume %s can take work now: "+
			"see \"waypoint machine list\"", v.GetName())
	case w.machine(v.GetWriter()).Down:
		return errs.New(errs.Conflict, "volume %s belongs on machine %s, which is down: see \"waypoint volume list\"",
			v.GetName(), v.GetWriter())
	}
	v.CreatedAt = w.now()
	v.Generation = 1
	v.WholeSince = 1
	addHolder(v, v.GetWriter())
	w.enter(v, opening)
	return nil
}

// firstWriter returns the machine for a new volume beside others, or "".
func (w World) firstWriter(v *copiespb.Volume, others []*copiespb.Volume) string {
	suits := func(m Machine) bool { return m.Traits.Matches(w.Placement[v.GetId()]) }
	others = slices.DeleteFunc(slices.Clone(others), func(other *copiespb.Volume) bool {
		return !suits(w.machine(Home(other)))
	})
	others = w.joinable(others)
	mounted := slices.IndexFunc(others, func(other *copiespb.Volume) bool { return w.Mounted[other.GetId()] })
	if len(others) > 0 {
		return Home(others[max(mounted, 0)])
	}
	for _, m := range w.writers([]*copiespb.Volume{v}) {
		if m.Working {
			return m.Name
		}
	}
	return ""
}

// Move starts the planned handover of a group to a machine, or to the best one if to is empty. It changes the volumes.
func (w World) Move(group []*copiespb.Volume, to string) error {
	home := Home(group[0])
	if to == home && !w.Down(group[0], home) {
		return nil
	}
	for _, v := range group {
		switch {
		case w.Down(v, v.GetWriter()) || Broken(v):
			return errs.New(errs.Conflict, "the primary machine %s of volume %s is down or broken, so it cannot hand it over: "+
				"\"waypoint volume list\" says whether a copy takes over by itself; "+
				"if none does, add -accept-loss", v.GetWriter(), v.GetName())
		case v.GetPhase() != active:
			return errs.New(errs.Conflict, "volume %s is still on its way to %s: wait for that", v.GetName(), home)
		}
	}
	// The apps of a drained machine do not run anyway.
	if tie := w.Tie(group); tie != "" && !w.machine(home).Emptied {
		return errs.New(errs.Conflict, "an app of volume %s also uses %s, which is only on %s: "+
			"give that copies too, or take it out of the app", group[0].GetName(), tie, home)
	}
	if err := w.checkPlacement(group, to); err != nil {
		return err
	}
	to = cmp.Or(to, w.Heir(group))
	if err := w.checkHeir(group, to); err != nil {
		return err
	}
	for _, v := range group {
		w.begin(v, forMove, to)
	}
	return nil
}

// checkPlacement returns an error if the apps of a group may not run on a machine or, if to is empty, on any other.
func (w World) checkPlacement(group []*copiespb.Volume, to string) error {
	const remedy = `label a machine with "waypoint machine label", or deploy them with another placement first`
	rules := w.rules(group)
	switch {
	case to == "" && w.Confinement(group) != "":
		return errs.New(errs.Conflict, "no other machine matches the placement of the apps of %s (%s): %s",
			Names(group), placement.Describe(rules), remedy)
	case to != "" && !w.machine(to).Traits.Matches(rules):
		return errs.New(errs.Conflict, "machine %s does not match the placement of the apps of %s (%s): %s",
			to, Names(group), placement.Describe(rules), remedy)
	}
	return nil
}

// checkHeir says why a planned move cannot go to a machine.
func (w World) checkHeir(group []*copiespb.Volume, to string) error {
	if to == "" {
		return errs.New(errs.Conflict, "no other machine that can take work has a current copy of %s: "+
			"see \"waypoint volume list\"", Names(group))
	}
	for _, v := range group {
		switch {
		case !slices.Contains(keepers(v), to):
			return errs.New(errs.Conflict, "machine %s has no copy of volume %s, which is on %s: choose one of those, "+
				"or raise copies in the volume's block", to, v.GetName(), strings.Join(keepers(v), ", "))
		case !w.mayWrite(group, to) || !w.machine(to).Working:
			return errs.New(errs.Conflict, "machine %s cannot take work now: see \"waypoint machine list\"", to)
		case v.Damage(to) != nil && w.isWorseThanAnother(group, to):
			return errs.New(errs.Conflict, "the copy of volume %s on %s is damaged: "+
				"wait until \"waypoint volume list\" shows that it was rebuilt", v.GetName(), to)
		case !slices.Contains(v.GetConfirmers(), to):
			return errs.New(errs.Conflict, "the copy of volume %s on %s is behind: "+
				"wait until \"waypoint volume list\" shows that it has caught up", v.GetName(), to)
		}
	}
	return nil
}

// Force hands a group over with the newest copies that answer, although these may lack confirmed writes. If to is
// empty, it chooses the next writer. It changes the volumes.
func (w World) Force(group []*copiespb.Volume, to string) error {
	if !slices.ContainsFunc(group, w.IsStranded) {
		return errs.New(errs.Conflict, "the primary machine %s of volume %s answers, so nothing has to be lost: "+
			"leave out -accept-loss", group[0].GetWriter(), group[0].GetName())
	}
	if err := w.checkPlacement(group, to); err != nil {
		return err
	}
	candidates := w.writers(group)
	if to == "" && len(candidates) > 0 {
		to = candidates[0].Name
	}
	for _, v := range group {
		answering := w.answering(v)
		if Broken(v) {
			answering = without(answering, v.GetWriter())
		}
		if len(answering) == 0 && !isUnused(v) {
			return errs.New(errs.Conflict, "no machine with a copy of volume %s answers: bring one of them back, "+
				"or remove them with \"waypoint machine remove\" and restore a backup", v.GetName())
		}
	}
	if !w.mayWrite(group, to) {
		return errs.New(errs.Conflict, "machine %s cannot take volume %s now: see \"waypoint machine list\"",
			cmp.Or(to, Home(group[0])), group[0].GetName())
	}
	for _, v := range group {
		stranded := w.IsStranded(v)
		if stranded || Home(v) != to {
			w.send(v, to)
		}
		if stranded && v.GetPhase() == handingOver {
			v.Handover.Reason = forForced
			v.Handover.Round = nil
			v.Handover.Source = ""
		}
	}
	return nil
}

// IsStranded reports whether a volume cannot be written to until a machine returns, or a copy takes over without it.
func (w World) IsStranded(v *copiespb.Volume) bool {
	isDown := func(name string) bool { return w.Down(v, name) }
	switch {
	case v.GetPhase() != handingOver:
		return isDown(v.GetWriter()) || Broken(v)
	case v.GetHandover().GetRound() != nil:
		return isDown(v.GetHandover().GetSource())
	}
	// If nobody is awaited and there is still no round, then a confirmer has none.
	awaited := w.Awaited(v)
	return len(awaited) == 0 || slices.ContainsFunc(awaited, isDown)
}

// Restore starts the handover of a volume to one of its snapshots. The present files become the snapshot with the ID
// presentID. Restore changes v.
func (w World) Restore(v *copiespb.Volume, snapshotID, presentID string) error {
	s := v.Snapshot(snapshotID)
	switch {
	case s.GetRound() == nil || s.GetKind() == copiespb.Snapshot_KIND_BACKUP:
		return errs.New(errs.NotFound, "volume %s has no snapshot %s: see \"waypoint volume list\"",
			v.GetName(), snapshotID)
	case v.GetPhase() != active || v.GetFill() != nil || w.IsStranded(v):
		return errs.New(errs.Conflict, "volume %s cannot be restored until its primary machine has it in use: "+
			"see \"waypoint volume list\"", v.GetName())
	}
	w.begin(v, forRestore, v.GetWriter())
	v.Handover.SnapshotId = snapshotID
	present := &copiespb.Snapshot{Id: presentID, Kind: copiespb.Snapshot_KIND_RESTORE, CreatedAt: w.now()}
	v.Snapshots = append(v.Snapshots, present)
	return nil
}

// Names names volumes in a sentence: "volume data", or "the volumes data, uploads".
func Names(volumes []*copiespb.Volume) string {
	var names []string
	for _, v := range volumes {
		names = append(names, v.GetName())
	}
	if len(names) == 1 {
		return "volume " + names[0]
	}
	return "the volumes " + strings.Join(names, ", ")
}
