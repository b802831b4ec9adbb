package notify

import (
	"slices"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/copiespb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
)

// takeoverNews is how long a takeover counts as a problem, so that targets hear of it although it ends by itself.
const takeoverNews = 5 * time.Minute

// checkCopies checks the volumes with copies, and the stores that keep them.
func (s *scan) checkCopies() {
	for _, v := range s.tx.AllCopies() {
		matters := !s.tx.CopiesLeft(v) && !s.tx.IsDisposable(v.GetProject(), v.GetWorkspace())
		if !v.GetRemoved() && v.GetFill() == nil && matters {
			s.checkVolumeWithCopies(v)
		}
	}
	for _, m := range s.tx.Machines() {
		key := keyOf(notifypb.TypeDisk, "store", m.GetName())
		what := "The store of volumes on " + m.GetName()
		problem := state.StoreProblem(m.GetFacts().GetStore())
		if problem == "" {
			s.reportHealthy(key, what+" is fine again", "")
			continue
		}
		s.reportProblem(grace, &notifypb.Event{
			Key:    key,
			Title:  what + " needs attention",
			Detail: "it " + problem,
			Impact: "When a store is full, its apps cannot write and its copies fall behind.",
			Next:   "waypoint machine check",
		})
	}
}

func (s *scan) checkVolumeWithCopies(v *copiespb.Volume) {
	ref := &apppb.Ref{Project: v.GetProject(), Workspace: v.GetWorkspace()}
	what := "Volume " + v.GetName() + " of " + appName(ref)
	key := func(kind string) string { return keyOf(notifypb.TypeVolume, kind, v.GetId()) }
	next := commandLine("volume list", ref)
	volume := &apppb.Ref{Project: v.GetProject(), App: v.GetName(), Workspace: v.GetWorkspace()}
	troubles := s.tx.CopiesTroubles(v, s.now)
	for _, c := range []struct {
		kind, title, impact, fine string
		hold                      time.Duration
	}{
		{state.TroubleStopped, " has no writer", "Its apps are down.", " has a writer again", grace},
		{state.TroubleAlone, " is on one machine only", "Its apps run, but would not survive the loss of that machine.",
			" has a current copy again", grace},
		{state.TroubleBehind, " has a copy that is behind", "Its apps run, but may not survive another failure.",
			" has all its copies again", slowGrace},
		{state.TroubleDamaged, " has damaged files", "Its apps cannot use the files that are damaged on their machine.",
			" has no damaged files any more", grace},
		{state.TroubleRebuilt, " had a bad copy", "Its apps run, but a disk may be failing.",
			" has had no more bad copies", 0},
	} {
		at := slices.IndexFunc(troubles, func(t state.Trouble) bool { return t.Kind == c.kind })
		switch {
		case at >= 0:
			s.reportSymptom(awaitedBy("volume", volume), c.hold, &notifypb.Event{
				Key:    key(c.kind),
				App:    ref,
				Title:  what + c.title,
				Detail: troubles[at].Text,
				Impact: c.impact,
				Next:   next,
			})
		case len(troubles) > 0 && troubles[0].Kind == state.TroubleStopped:
			s.reportUnknown(key(c.kind)) // Only a writer knows how its copies are.
		default:
			s.reportHealthy(key(c.kind), what+c.fine, "")
		}
	}
	h := v.GetHandover()
	isRecent := s.now.Sub(v.GetPhaseAt().AsTime()) < takeoverNews && v.GetPhase() != copiespb.Volume_PHASE_HANDOVER
	if s.isOpen(key("takeover")) && slices.ContainsFunc(s.outages, ofHost(h.GetFrom())) {
		s.reportUnknown(key("takeover")) // Its end is no news while the former writer is off.
		return
	}
	if h.GetReason() != copiespb.Handover_REASON_TAKEOVER || !isRecent {
		s.reportHealthy(key("takeover"), what+" has settled on "+v.GetWriter(), "")
		return
	}
	s.reportSymptom(ofHost(h.GetFrom()), 0, &notifypb.Event{
		Key:    key("takeover"),
		App:    ref,
		Title:  what + " was taken over by " + v.GetWriter(),
		Detail: "its writer " + h.GetFrom() + " was lost or could not write",
		Since:  h.GetStartedAt(),
		Impact: "Its apps run there now, with every write that was confirmed.",
		Next:   next,
	})
}
