package problems

import (
	"fmt"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/jobpb"
	"waypoint/api/notifypb"
	"waypoint/api/updatepb"
	"waypoint/internal/shorten"
)

// WorkspaceHeld is the kind for a workspace whose visitors wait for the end of an atomic update.
const WorkspaceHeld Kind = "workspace-held"

// longHold is how long an update may hold a workspace before that counts as an outage.
const longHold = 5 * time.Minute

func holdKey(ref *apppb.Ref) string { return appKey(notifypb.TypeApp, workspaceOf(ref), "held") }

func (s *scan) checkHolds() {
	for _, u := range s.State.Updates() {
		ref := &apppb.Ref{Project: u.GetProject(), Workspace: u.GetWorkspace()}
		if s.selects(ref) {
			s.add(s.holdProblem(ref, u))
		}
	}
	seen := map[string]bool{}
	for _, app := range s.apps {
		key := holdKey(app)
		if !seen[key] && s.Problem(key) == nil {
			s.appEnded(key, workspaceOf(app), " is no longer paused")
		}
		seen[key] = true
	}
}

func (s *scan) holdProblem(ref *apppb.Ref, u *updatepb.Update) *Problem {
	job := s.State.Job(u.GetJobId())
	p := &Problem{
		Key:     holdKey(ref),
		Kind:    WorkspaceHeld,
		Subject: inProject("project", ref),
		Title:   AppName(ref) + " is paused for an update",
		Detail:  DescribeJob(job) + " is in progress, and is reverted if its job is canceled",
		Impact:  "Visitors wait, and then get the maintenance page. Ports and schedules wait too.",
		Remedy:  "waypoint job watch " + u.GetJobId(),
		advice:  advise(inspect).about(named("job", u.GetJobId())),
		Since:   u.GetStartedAt(),
		Hold:    longHold,
	}
	if s.Now.Sub(u.GetStartedAt().AsTime()) >= longHold {
		p.Severity = outage
	}
	if u.HasFailed() {
		p.Detail = "the update has failed, and is being reverted"
	}
	if u.GetReverts() == 0 {
		return p
	}
	p.Severity = outage
	p.Hold = Grace
	p.Detail = "the update has failed, and is not reverted yet: " + shorten.Line(u.GetError(), maxError)
	p.advice.actions = append(p.advice.actions, abandonJob)
	if job.GetState() == jobpb.State_STATE_QUEUED {
		p.advice.note = "The job needs a runner on " + job.GetSpec().GetLost().GetHost() + "."
		p.Remedy += `; if that job lacks a runner, run "waypoint runner agent" on ` + job.GetSpec().GetLost().GetHost()
	}
	p.Remedy += fmt.Sprintf(`; as a last resort, "waypoint job cancel -force %s" ends the pause `+
		"with apps and data that may be half changed", u.GetJobId())
	return p
}

// isPartOfUpdate reports whether a problem only says that an update has stopped apps, or is trying new versions.
func (s *scan) isPartOfUpdate(p *Problem) bool {
	switch p.Kind {
	case AppDown, AppDegraded, AppRestarting, SiteFailing:
		return s.State.UpdateHolding(p.Subject.GetApp()) != nil
	}
	return false
}
