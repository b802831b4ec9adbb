package notify

import (
	"time"

	"waypoint/api/apppb"
	"waypoint/api/notifypb"
	"waypoint/rpc/diagnosis/problems"
)

// recoveryTime is how long the message that a cause has ended waits for the end of its symptoms.
const recoveryTime = 2 * time.Minute

// reportAll raises and ends the alerts for a report. The symptoms of a cause remain events of their own, for webhooks
// and for the targets that get only some events. They begin and end in the same scan as their cause, so that one
// message has them all.
func (s *scan) reportAll(report *problems.Report) {
	raised := map[string]bool{} // by this scan
	for _, p := range report.Problems {
		if p.Hold == problems.Never {
			continue
		}
		e := eventOf(p)
		hold := p.Hold
		cause := report.Problem(p.Cause)
		switch {
		case raised[p.Cause]:
			hold = 0
		case cause == nil, s.isOpen(p.Cause):
		case cause.Kind == problems.MachineOff, cause.Kind == problems.MachineImpaired, cause.Hold <= p.Hold:
			hold += 2 * cause.Hold // The wait has an end, in case the cause keeps coming back.
		default:
			e.Cause = "" // The symptom is more urgent than its cause.
		}
		wasOpen := s.isOpen(p.Key)
		s.reportProblem(hold, e)
		if wasOpen {
			s.remind(e)
		}
		raised[p.Key] = !wasOpen && s.isOpen(p.Key)
	}
	for _, end := range report.Ended {
		if s.now.Sub(s.streak(end.Key, false)) >= recoveryTime || !s.hasSymptoms(end.Key) {
			s.reportHealthy(end.Key, end.Title, end.Impact)
		}
	}
}

func eventOf(p *problems.Problem) *notifypb.Event {
	app := p.Subject.GetApp()
	if kind := p.Subject.GetKind(); kind == "database" || kind == "volume" {
		app = &apppb.Ref{Project: app.GetProject(), Workspace: app.GetWorkspace()}
	}
	return &notifypb.Event{
		Key:    p.Key,
		App:    app,
		Title:  p.Title,
		Detail: p.Detail,
		Impact: p.Impact,
		Next:   p.Remedy,
		Cause:  p.Cause,
		Since:  p.Since,
	}
}

// hasSymptoms reports whether a symptom of a cause has not been gone for its quiet period yet.
func (s *scan) hasSymptoms(causeKey string) bool {
	for key, alert := range s.alerts {
		if alert.GetEvent().GetCause() != causeKey || !s.isOpen(key) {
			continue
		}
		last, known := s.streaks[key]
		if !known || last.present || s.now.Sub(last.since) < quietPeriod(alert.GetFlaps()) {
			return true
		}
	}
	return false
}

// awaitsCause reports whether the end of a symptom waits for the message that its cause has ended.
func (s *scan) awaitsCause(key string) bool {
	causeKey := s.alerts[key].GetEvent().GetCause()
	current, known := s.seen[causeKey]
	return known && s.isOpen(causeKey) && !current.present && s.now.Sub(current.since) < recoveryTime
}
