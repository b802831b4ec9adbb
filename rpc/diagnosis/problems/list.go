package problems

import (
	"cmp"
	"slices"

	"waypoint/api/authpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/policypb"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/shorten"
)

// These limits keep a list within one answer.
const (
	maxListed = 500
	maxDetail = 1500 // bytes
)

// List returns the problems that a caller may know of, the most severe first. The report must be made from tx, the
// caller's view of the state. The token is nil if the caller is a job.
func (r *Report) List(tx *state.Tx, token *authpb.Token) (list []*deploymentpb.Problem) {
	listed := map[string]bool{}
	for _, p := range r.Problems {
		if (p.expected && !r.isOpen(p.Key)) || !p.isVisible(tx, token) {
			continue
		}
		listed[p.Key] = true
		shown := &deploymentpb.Problem{
			Key:      p.Key,
			Kind:     string(p.Kind),
			Subject:  p.Subject,
			Severity: p.Severity,
			Title:    p.Title,
			Detail:   shorten.Line(p.Detail, maxDetail),
			Impact:   p.Impact,
			Remedy:   p.Remedy,
			Advice:   p.advice.message(p.Remedy),
			Since:    p.Since,
		}
		if listed[p.Cause] && !r.hasOwnRemedy(p) {
			shown.Cause = p.Cause
		}
		if p.Subject.GetKind() == "certificate" && !isAdmin(token) {
			// The errors of an ACME server can name the account, and the hosts of other projects.
			shown.Detail = ""
			shown.Remedy = "tell an admin of the cluster"
			shown.Advice = nil
		}
		list = append(list, shown)
	}
	// A cause stays before the problems that it explains, so the limit never drops it and keeps them.
	slices.SortStableFunc(list, func(a, b *deploymentpb.Problem) int { return cmp.Compare(b.Severity, a.Severity) })
	return list[:min(len(list), maxListed)]
}

// hasOwnRemedy reports whether a problem is shown beside its cause: it says how to get data back without a machine.
func (r *Report) hasOwnRemedy(p *Problem) bool {
	cause := r.byKey[p.Cause].Kind
	return p.Kind == VolumeStopped && (cause == MachineOff || cause == MachineImpaired)
}

func (p *Problem) isVisible(tx *state.Tx, token *authpb.Token) bool {
	switch {
	case p.Subject.GetApp().GetProject() != "" && !p.adminOnly:
		return true // The caller's view of the state has shown the subject.
	case token == nil:
		return false
	case p.Subject.GetKind() == "token":
		return access.Manages(token, tx.Token(p.Subject.GetName()))
	case p.Subject.GetKind() == "job":
		return access.OfToken(token).All() // The error of a job for a machine can name any app.
	}
	return !p.adminOnly || isAdmin(token)
}

func isAdmin(token *authpb.Token) bool {
	return access.OfToken(token).Holds(policypb.Right_RIGHT_ADMINISTER) == nil
}
