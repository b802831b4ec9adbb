package handover

import (
	"slices"
	"time"

	"waypoint/api/copiespb"
)

// abandonedAfter is how long after its last pass began a fill is given up. The plain volume still has all files.
const abandonedAfter = 24 * time.Hour

// Next returns the volumes of a workspace after all steps that are due, in the same order. It does not change its
// arguments. A volume that is removed and has no holders has ended.
func Next(w World, volumes []*copiespb.Volume) []*copiespb.Volume {
	volumes = cloneAll(volumes)
	w.Machines = slices.Clone(w.Machines) // A new copy takes room from the next one.
	for _, v := range volumes {
		w.endIfUseless(v)
	}
	living := slices.DeleteFunc(slices.Clone(volumes), (*copiespb.Volume).GetRemoved)
	for _, v := range living {
		w.chooseRound(v)
	}
	for _, v := range living {
		group := w.Group(living, v)
		if len(group) > 0 && group[0] == v {
			w.relocateIfDue(group)
		}
	}
	for _, v := range living {
		w.chooseAcks(v)
		w.chooseRound(v)
		w.open(v)
		w.start(v)
		w.addHolders(v, living)
		w.dismissHolders(v, living)
		w.pruneSnapshots(v)
	}
	return volumes
}

// endIfUseless removes a volume that no machine keeps any longer, and one whose fill cannot or will not be finished.
func (w World) endIfUseless(v *copiespb.Volume) {
	abandoned := v.GetFill() != nil && (w.age(v) >= abandonedAfter || v.Holder(v.GetWriter()) == nil)
	if abandoned || len(v.GetHolders()) == 0 {
		v.Removed = true
	}
}

// chooseAcks asks the writer to wait for two copies where two machines may fail, and the volume has that many.
func (w World) chooseAcks(v *copiespb.Volume) {
	const acks = 2
	v.WantedAcks = 0
	if w.ToleratesTwo && v.GetOptions().GetCopies() > acks {
		v.WantedAcks = acks
	}
}

// setConfirmers records confirmers that all have each write so far, and how many of them get each further one.
func setConfirmers(v *copiespb.Volume, names []string, acks uint32) {
	v.Confirmers = names
	v.Acks = min(acks, uint32(len(names)))
}

// begin starts a handover. The confirmers stay, because they say where the confirmed writes are.
func (w World) begin(v *copiespb.Volume, reason copiespb.Handover_Reason, to string) {
	v.Generation++
	v.ConfirmersVersion++
	v.Snapshots = slices.DeleteFunc(v.Snapshots, (*copiespb.Snapshot).IsOpenClone)
	v.Handover = &copiespb.Handover{Reason: reason, From: v.GetWriter(), To: to, StartedAt: w.now()}
	w.enter(v, handingOver)
}

// chooseRound decides with which round the next writer begins, as soon as enough holders have reported. It decides
// again if the machine that has that round is lost.
func (w World) chooseRound(v *copiespb.Volume) {
	h := v.GetHandover()
	if v.GetPhase() != handingOver || (h.GetRound() != nil && !w.Lost(v, h.GetSource())) {
		return
	}
	for _, holder := range v.GetHolders() {
		name := holder.GetMachine()
		if hasRound(v, name) && !w.Down(v, name) && !holder.GetLeaving() {
			h.Source = name
			return
		}
	}
	source, reason := w.findSource(v)
	if source == "" || w.Lost(v, source) {
		return
	}
	if h.GetReason() == forRestore && reason != forRestore {
		abandonRestore(v)
	}
	// The apps may have taken long to stop, and that time must not count toward stallLimit.
	if reason == forMove && h.GetRound() == nil && !w.BeforeVersion10 {
		v.PhaseAt = w.now()
	}
	h.Reason = reason
	h.Source = source
	h.Round = Current(v, source).GetRound()
	if reason == forRestore {
		restoreRound(v)
	}
	if source != v.GetWriter() && reason != forRecovery && !w.BeforeVersion6 {
		keepEarlierRounds(v, Current(v, source).GetEarlier())
	}
	// Only a writer that has stopped in an orderly way has all unconfirmed writes in its last round.
	if reason != forMove {
		v.WholeSince = v.GetGeneration()
	}
	if Current(v, v.GetWriter()) == nil && v.Holder(v.GetWriter()) != nil {
		v.Deposed = append(without(v.Deposed, v.GetWriter()), v.GetWriter())
	}
}

// findSource returns the machine whose round the next writer may begin with, or "" if that is not known yet. It also
// returns the reason that the handover then has, because a move turns into a takeover if its writer fails.
func (w World) findSource(v *copiespb.Volume) (string, copiespb.Handover_Reason) {
	h := v.GetHandover()
	reason := h.GetReason()
	switch {
	case len(w.Awaited(v)) > 0:
		return "", reason
	case reason == forForced && h.GetRound() == nil:
		return w.newest(v, w.answering(v)), reason
	case reason == forRecovery:
		return w.newest(v, keepers(v)), reason
	case w.hasLastRound(v):
		return v.GetWriter(), reason
	case reason != forForced:
		reason = forTakeover
	}

	// The newest round may be on a confirmer that has been lost since its report. The others can be enough without it.
	lacksRound := func(name string) bool { return Current(v, name).GetRound() == nil }
	isUseless := func(name string) bool { return lacksRound(name) || w.Lost(v, name) }
	for _, isLeftOut := range []func(string) bool{isUseless, lacksRound} {
		if v.SurvivesWithout(isLeftOut) {
			return w.newest(v, slices.DeleteFunc(slices.Clone(v.GetConfirmers()), isLeftOut)), reason
		}
	}
	return "", reason
}

// Awaited returns the machines that must report before the round of a volume's handover can be chosen.
func (w World) Awaited(v *copiespb.Volume) []string {
	h := v.GetHandover()
	writer := v.GetWriter()
	var needed []string
	switch {
	case h.GetReason() == forForced && h.GetRound() == nil:
		needed = w.answering(v)
	case h.GetReason() == forRecovery:
		needed = keepers(v)
	case w.hasLastRound(v) && h.GetReason() == forTakeover:
		// A writer that has failed may have lost rounds, which only the reports of the confirmers would show.
		needed = slices.DeleteFunc(slices.Clone(v.GetConfirmers()), func(name string) bool { return w.Down(v, name) })
	case w.hasLastRound(v):
	case h.GetReason() != forTakeover && !w.Lost(v, writer) && Current(v, writer) == nil:
		needed = []string{writer}
	default:
		needed = slices.Clone(v.GetConfirmers())
		isSilent := func(name string) bool { return w.Down(v, name) && Current(v, name) == nil }
		if v.SurvivesWithout(isSilent) {
			needed = slices.DeleteFunc(needed, isSilent)
		}
	}
	return slices.DeleteFunc(needed, func(name string) bool { return Current(v, name) != nil })
}

// hasLastRound reports whether the old writer has stopped, and offers a round with all that was ever confirmed. A
// round that is older than one of a confirmer shows that the writer has lost its files.
func (w World) hasLastRound(v *copiespb.Volume) bool {
	report := Current(v, v.GetWriter())
	last := report.GetRound()
	if last == nil || report.GetBroken() || w.Lost(v, v.GetWriter()) {
		return false
	}
	isAhead := func(name string) bool { return Current(v, name).GetRound().Compare(last) > 0 }
	return last.Compare(v.GetHandover().GetRound()) >= 0 && !slices.ContainsFunc(v.GetConfirmers(), isAhead)
}

// newest returns the machine that has reported the newest round, or "" if none has a round. Among equals it prefers
// the next writer, and then a machine that is up.
func (w World) newest(v *copiespb.Volume, machines []string) (best string) {
	var bestRound *copiespb.Round
	for _, name := range machines {
		round := Current(v, name).GetRound()
		order := round.Compare(bestRound)
		preferred := !w.Down(v, name) && (name == Home(v) || w.Down(v, best))
		if round != nil && (order > 0 || order == 0 && preferred) {
			best, bestRound = name, round
		}
	}
	return best
}

// answering returns the keepers of a volume that are up.
func (w World) answering(v *copiespb.Volume) []string {
	return slices.DeleteFunc(keepers(v), func(name string) bool { return w.Down(v, name) })
}

// open ends a handover when the next writer has the chosen round.
func (w World) open(v *copiespb.Volume) {
	h := v.GetHandover()
	if v.GetPhase() != handingOver || h.GetRound() == nil {
		return
	}
	restores := h.GetReason() == forRestore
	isReady := hasRound(v, h.GetTo()) && !w.Down(v, h.GetTo())
	if !restores && !isReady {
		return
	}
	v.Writer = h.GetTo()
	v.Base = h.GetRound()
	// A takeover undoes a restore that no copy has yet. An update then repeats its restore, so it keeps the confirmers.
	if !restores || !h.GetOfUpdate() {
		var current []string
		for _, name := range keepers(v) {
			isUnfit := !w.BeforeVersion6 && v.NeedsRebuild(name)
			isCurrent := hasRound(v, name) || hasAllConfirmed(v, name)
			if !restores && !isUnfit && name != v.GetWriter() && isCurrent && !w.Down(v, name) {
				current = append(current, name)
			}
		}
		setConfirmers(v, current, v.GetWantedAcks())
	}
	v.ConfirmersVersion++
	w.enter(v, opening)
}

// hasAllConfirmed reports whether no write was confirmed without a machine. It then stays a confirmer while the round of
// the handover is still on its way there, since the next writer may fail too.
func hasAllConfirmed(v *copiespb.Volume, name string) bool {
	reason := v.GetHandover().GetReason()
	waitedForAll := v.GetAcks() > 1 && int(v.GetAcks()) == len(v.GetConfirmers())
	isSound := Current(v, name) == nil || Current(v, name).GetRound() != nil
	return waitedForAll && isSound && (reason == forMove || reason == forTakeover) && slices.Contains(v.GetConfirmers(), name)
}

// start goes on when the writer has its files. Without apps to start there, the volume is active at once.
func (w World) start(v *copiespb.Volume) {
	if v.GetPhase() == opening && Current(v, v.GetWriter()).GetWriting() {
		w.enter(v, starting)
	}
	hasApps := v.GetBase() != nil && w.Mounted[v.GetId()]
	if v.GetPhase() == starting && !hasApps {
		v.PlacedNode = ""
		w.enter(v, active)
	}
}
