package sim

import (
	"cmp"
	"slices"

	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
)

// This file has the part of the machine service that keeps volumes with copies. Machines always know the newest row
// here. The model in fsm/state/handover covers late rows.

// replica is what one machine has of a volume.
type replica struct {
	obeys  uint64 // the generation
	newest *copiespb.Round
	rounds map[uint64]bool // the sequences of the rounds on the disk
	// files is what apps write to, in the generation filesOf. That is 0 if the machine has no writable files.
	files      content
	filesOf    uint64
	isWriting  bool
	filledPass uint32
	clones     map[string]*copiespb.Round // the rounds that the open clones get, by their IDs
}

func (r *replica) has(round *copiespb.Round) bool { return r.rounds[round.GetSequence()] }

func (r *replica) receive(round *copiespb.Round) {
	r.rounds[round.GetSequence()] = true
	if round.Compare(r.newest) > 0 {
		r.newest = round
	}
}

// sendTo gives another replica a round, and the snapshots that all holders keep.
func (r *replica) sendTo(other *replica, v *copiespb.Volume, round *copiespb.Round) {
	for _, s := range v.GetSnapshots() {
		if s.GetKind() != copiespb.Snapshot_KIND_BACKUP && r.has(s.GetRound()) {
			other.rounds[s.GetRound().GetSequence()] = true
		}
	}
	other.receive(round)
}

// takeRound returns a round with the present files.
func (r *replica) takeRound(w *world) *copiespb.Round {
	if r.newest.GetGeneration() != r.filesOf || w.storage.filesOf(r.newest) != r.files {
		w.storage.rounds = append(w.storage.rounds, r.files)
		r.receive(&copiespb.Round{Generation: r.filesOf, Sequence: uint64(len(w.storage.rounds))})
	}
	return r.newest
}

func (r *replica) crash(w *world) {
	r.files = w.storage.filesOf(r.newest)
	r.isWriting = false
}

// writerOf returns the replica to which apps can write now, or nil.
func writerOf(w *world, v *copiespb.Volume) *replica {
	if v == nil || v.GetRemoved() {
		return nil
	}
	r := w.machine(v.GetWriter()).replicas[v.GetId()]
	if r == nil || !r.isWriting || r.filesOf != v.GetGeneration() {
		return nil
	}
	return r
}

// replicate sends the writer's files and snapshots to the copies that take them. It returns their names, and whether
// that confirms the files.
func replicate(w *world, v *copiespb.Volume, writer *replica) (current []string, isConfirmed bool) {
	round := writer.takeRound(w)
	acks := 0
	for _, holder := range v.GetHolders() {
		m := w.machine(holder.GetMachine())
		r := m.replicas[v.GetId()]
		if r == nil || r == writer || holder.GetLeaving() || !takesRounds(m, w.machine(v.GetWriter())) || r.obeys != v.GetGeneration() {
			continue
		}
		writer.sendTo(r, v, round)
		current = append(current, m.name)
		if slices.Contains(v.GetConfirmers(), m.name) {
			acks++
		}
	}

	needed := min(v.Acknowledgments(), len(v.GetConfirmers()))
	needsServers := needed < max(int(v.GetWantedAcks()), 1)
	return current, acks >= needed && !(needsServers && w.machine(v.GetWriter()).isCutOff())
}

// keepVolumes follows the rows of the machine's volumes, until it has something to tell the cluster.
func (m *machine) keepVolumes() bool {
	if m.diskStalls() {
		return false
	}
	for _, v := range m.w.tx.AllCopies() {
		holder := v.Holder(m.name)
		if holder == nil {
			continue
		}
		holding := &copiespb.Holding{Generation: v.GetGeneration()}
		r := m.obey(v)
		switch {
		case holder.GetLeaving() && !v.GetRemoved() && slices.Contains(v.GetConfirmers(), m.name) && v.GetPhase() != copiespb.Volume_PHASE_HANDOVER:
			continue // A takeover needs it until the writer has done without it.
		case v.GetRemoved() || (holder.GetLeaving() && !isNeeded(v, m.name)):
			delete(m.replicas, v.GetId())
			holding.Deleted = true
		case v.GetPhase() == copiespb.Volume_PHASE_HANDOVER:
			holding.Round = m.handOver(v, r)
		case v.GetWriter() != m.name && v.GetGeneration() == 1:
			continue // No decision depends on the first report of a copy.
		case v.GetWriter() != m.name:
			holding.Round = r.newest
			holding = cmp.Or(handover.Current(v, m.name), holding) // A copy does not report each round.
		case !m.open(v, r):
			holding.Broken = true
		default:
			current, isConfirmed := replicate(m.w, v, r)
			acks := min(v.GetWantedAcks(), uint32(len(current)))
			isChange := !slices.Equal(current, v.GetConfirmers()) || acks != v.GetAcks()
			if isChange && handover.Current(v, m.name).GetWriting() {
				return m.send(m.serviceToken(), &commandpb.CopiesConfirmers{Request: &copiespb.SetConfirmersRequest{
					Id: v.GetId(), Generation: v.GetGeneration(), ConfirmersVersion: v.GetConfirmersVersion(),
					Confirmers: current, Acks: acks,
				}})
			}
			holding = writersHolding(v, r, isConfirmed)
		}
		if isNews(holding, holder.GetHolding()) {
			return m.send(m.serviceToken(), &commandpb.CopiesReport{Request: &copiespb.ReportRequest{Id: v.GetId(), Holding: holding}})
		}
	}
	return false
}

// isNeeded reports whether a handover may need the rounds of a machine that is to delete them.
func isNeeded(v *copiespb.Volume, name string) bool {
	isSource := v.GetPhase() == copiespb.Volume_PHASE_HANDOVER && v.GetHandover().GetSource() == name
	return isSource || v.GetWriter() == name || slices.Contains(v.GetConfirmers(), name)
}

// obey stops the writes of an older generation, with a last round.
func (m *machine) obey(v *copiespb.Volume) *replica {
	r := m.replicas[v.GetId()]
	if r == nil {
		r = &replica{rounds: map[uint64]bool{}, clones: map[string]*copiespb.Round{}}
		m.replicas[v.GetId()] = r
	}
	r.obeys = v.GetGeneration()
	if r.filesOf != 0 && r.filesOf != r.obeys {
		r.takeRound(m.w)
		r.filesOf = 0
		r.isWriting = false
	}
	return r
}

// handOver fetches the round with which the next writer begins, and returns the round to report.
func (m *machine) handOver(v *copiespb.Volume, r *replica) *copiespb.Round {
	round := v.GetHandover().GetRound()
	if round == nil {
		return r.newest
	}
	source := m.w.machine(v.GetHandover().GetSource())
	if takesRounds(source, m) && source.replicas[v.GetId()].has(round) {
		source.replicas[v.GetId()].sendTo(r, v, round)
	}
	if r.has(round) {
		return round
	}
	return r.newest
}

// open makes the writable files of a generation, and fills them. It reports false if the machine lacks their source.
func (m *machine) open(v *copiespb.Volume, r *replica) bool {
	if r.filesOf == 0 {
		if v.GetBase() != nil && !r.has(v.GetBase()) {
			return false
		}
		checkOneWriter(m, v)
		r.files = m.w.storage.filesOf(v.GetBase())
		r.filesOf = v.GetGeneration()
		r.takeRound(m.w)
	}
	r.isWriting = true
	fill := v.GetFill()
	if r.filledPass >= fill.GetPass() {
		return true
	}
	if fill.GetJobId() != "" && (r.filledPass > 0 || fill.GetOrigin() == nil) {
		r.filledPass = fill.GetPass()
		return true
	}
	files, exists := m.fillSource(fill)
	if exists {
		r.files = files
		r.filledPass = fill.GetPass()
	}
	return exists
}

func (m *machine) fillSource(fill *copiespb.Fill) (_ content, exists bool) {
	origin := fill.GetOrigin()
	source := m.replicas[origin.GetId()]
	switch {
	case origin == nil:
		fetched, exists := m.w.storage.spares[spare{m.name, fill.GetSource()}]
		return fetched.files, exists
	case source == nil:
		return content{}, false
	case origin.GetRound() != nil:
		return m.w.storage.filesOf(origin.GetRound()), source.has(origin.GetRound())
	}
	return source.files, source.filesOf == origin.GetGeneration()
}

// writersHolding takes the snapshots that the row asks for, and returns the report of the writer.
func writersHolding(v *copiespb.Volume, r *replica, isConfirmed bool) *copiespb.Holding {
	holding := &copiespb.Holding{Generation: v.GetGeneration(), Writing: true, FilledPass: r.filledPass}
	for _, s := range v.GetSnapshots() {
		switch {
		case s.IsOpenClone() && s.GetClone().GetSealed():
			round := r.clones[s.GetId()]
			r.receive(round)
			holding.Clones = append(holding.Clones, &copiespb.CloneReport{Id: s.GetId(), Round: round})
		case s.IsOpenClone():
		case s.GetRound() == nil && isConfirmed:
			holding.Taken = append(holding.Taken, &copiespb.Snapshot{Id: s.GetId(), Round: r.newest})
		case s.GetRound() == nil:
		case !r.has(s.GetRound()):
			holding.LostSnapshots = append(holding.LostSnapshots, s.GetId())
		case s.GetOfCheckpoint() && isConfirmed:
			holding.CopiedCheckpoint = s.GetId()
		}
	}
	return holding
}

// isNews reports whether a report tells the cluster anything. It need not hear that a list of snapshots is empty again.
func isNews(holding, recorded *copiespb.Holding) bool {
	return len(holding.GetTaken())+len(holding.GetClones())+len(holding.GetLostSnapshots()) > 0 ||
		holding.GetDeleted() ||
		holding.GetGeneration() != recorded.GetGeneration() ||
		holding.GetRound().Compare(recorded.GetRound()) != 0 ||
		holding.GetWriting() != recorded.GetWriting() ||
		holding.GetBroken() != recorded.GetBroken() ||
		holding.GetFilledPass() != recorded.GetFilledPass() ||
		holding.GetCopiedCheckpoint() != recorded.GetCopiedCheckpoint()
}
