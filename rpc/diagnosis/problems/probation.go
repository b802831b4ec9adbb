package problems

import (
	"hash/fnv"
	"io"
	"slices"
	"time"

	"waypoint/api/clusterpb"
	"waypoint/api/notifypb"
	"waypoint/protocol"
	"waypoint/protocol/upgrade"
)

// UpgradeOnProbation is the kind of the notice about an upgrade of Waypoint that is not finalized.
const UpgradeOnProbation Kind = "upgrade-on-probation"

const (
	// maxKnown bounds Probation.known_problems. A problem that does not fit counts as new.
	maxKnown = 500
	// restartTime is how long before its first look a server may have stopped for its upgrade.
	restartTime = 5 * time.Minute
)

// BeforeUpgrade returns hashes of the subjects that have problems, for which a new release is not to blame. It is for
// the first server that runs that release. Problems of servers and machines are left out, because one has just restarted.
func BeforeUpgrade(in Input) (known []uint64) {
	// Without a quorum, that restart has disconnected all instances.
	hasInterrupted := clusterpb.RestartInterrupts(in.Servers)
	for _, p := range Find(in).Problems {
		isOlder := p.Since != nil && in.Now.Sub(p.Since.AsTime()) > restartTime
		isOfProject := p.Subject.GetApp().GetProject() != ""
		if p.mayComeFromUpgrade() && (isOlder || (isOfProject && !hasInterrupted)) {
			known = append(known, p.subjectHash())
		}
	}

	slices.Sort(known)
	known = slices.Compact(known)
	return known[:min(len(known), maxKnown)]
}

// SinceUpgrade returns the problems that a new release may have caused. Known is the result of BeforeUpgrade.
func SinceUpgrade(in Input, known []uint64) []*Problem {
	return Find(in).worsened(in, known)
}

func (r *Report) worsened(in Input, known []uint64) []*Problem {
	return slices.DeleteFunc(slices.Clone(r.Problems), func(p *Problem) bool {
		ref := p.Subject.GetApp()
		isExperiment := in.State.IsDisposable(ref.GetProject(), ref.GetWorkspace())
		return !p.mayComeFromUpgrade() || isExperiment || slices.Contains(known, p.subjectHash())
	})
}

// mayComeFromUpgrade reports whether a problem is about sites, data, jobs, backups or the servers themselves.
func (p *Problem) mayComeFromUpgrade() bool {
	return slices.Contains([]Kind{
		AppDown, AppDegraded, AppRestarting, SiteFailing, JobFailed, ScheduleFailed,
		DatabaseDown, DatabaseDegraded, VolumeStopped, VolumeAlone, VolumeBehind, VolumeDamaged,
		SiteBackupFailing, BackupsFailing, ManifestFailing,
		MachineOff, MachineImpaired, ServerLost, ServerBehind, ServerDrained, GossipLost, RunnerLost,
	}, p.Kind)
}

// subjectHash stands for a problem's subject and not its key, since an app that keeps crashing has several keys in turn.
// Every user may read the hashes, and not every user the names.
func (p *Problem) subjectHash() uint64 {
	ref := p.Subject.GetApp()
	hash := fnv.New64a()
	for _, part := range []string{p.Subject.GetKind(), ref.GetProject(), ref.GetWorkspace(), ref.GetApp(), p.Subject.GetName()} {
		_, _ = io.WriteString(hash, part+"\x00") // Writing to a hash never fails.
	}
	return hash.Sum64()
}

// checkProbation says that a release is on probation, and what keeps that from ending. It must be the last check.
func (s *scan) checkProbation() {
	key := keyOf(notifypb.TypeServer, "probation")
	probation := upgrade.ProbationOf(s.State.Nodes(), s.State.Meta().NodeVersion)
	if probation == nil {
		s.ended(key, "No release of Waypoint is on probation any more", "")
		return
	}

	p := &Problem{
		Key:       key,
		Kind:      UpgradeOnProbation,
		Subject:   named("cluster", ""),
		Title:     "Waypoint " + probation.Release + " is on probation",
		Detail:    probation.End(),
		Hold:      Never,
		adminOnly: true,
	}
	if worse := s.worsened(s.Input, probation.Newest.GetKnownProblems()); len(worse) > 0 && probation.IsDue(s.Now) {
		p.Detail = "its day is over, but the upgrade is not finalized while this has got worse: " + worse[0].Title
	}
	if !probation.Finalizing {
		p.Impact = "Some of its features wait. " +
			`"waypoint machine upgrade -undo" goes back to ` + probation.Previous + ", and keeps all data."
	}

	// Only a probation that does not end by itself needs a person.
	if len(probation.Waiting) > 0 {
		p.Hold = Reminder
	} else if s.Now.Sub(probation.EndsAt) > time.Hour {
		p.Hold = Grace
	}

	if len(probation.Waiting) > 0 {
		p.Remedy = "waypoint operator upgrade plan"
		p.advice = advise().withNote("Upgrade the remaining servers.").withCommand("", "waypoint machine upgrade")
	} else {
		p.Remedy = protocol.FinalizeCommand
		p.advice = advise(finalizeUpgrade)
	}
	s.add(p)
}
