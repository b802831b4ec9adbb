package ui

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"waypoint/api/apppb"
	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
)

const (
	// noticesUnfolded is how many notices a page shows without a click.
	noticesUnfolded = 6
	// consequencesShown is how many things a cause lists as moved, and how many as waiting.
	consequencesShown = 6
)

// attention is what somebody should look at. The servers decide that, and pages only show it.
type attention struct {
	Causes   deploymentpb.Causes
	problems []*deploymentpb.Problem // the most severe first
	reader   *view                   // decides which buttons the page has
}

// notice is a problem as a page lists it. The word of its state is the problem's title.
type notice struct {
	state
	Detail, Path string
	Todo         *todo
}

// shortList is the beginning of a list, and the rest.
type shortList[T any] struct{ First, Rest []T }

func newShortList[T any](all []T, limit int) shortList[T] {
	n := min(len(all), limit)
	return shortList[T]{First: all[:n], Rest: all[n:]}
}

func shortConsequences(all []*deploymentpb.Consequence) shortList[*deploymentpb.Consequence] {
	return newShortList(all, consequencesShown)
}

// loadAttention returns what concerns a workspace of a project. If ref names an app, it leaves out the other apps.
func loadAttention(v *view, ref *apppb.Ref) (*attention, error) {
	request := &deploymentpb.StatusRequest{App: ref, Problems: true}
	status, err := deploymentpb.NewDeploymentServiceClient(v.conn).Status(v.ctx, request)
	if err != nil {
		return nil, err
	}
	if !status.GetProblemsKnown() {
		machines, err := listMachines(v, &machinepb.ListRequest{})
		if err != nil {
			return nil, err
		}
		status.Causes = machines.GetCauses()
	}
	concerns := func(kind string, part *apppb.Ref) bool {
		isShared := kind == "database" || kind == "volume" || part.GetApp() == ""
		isOtherApp := !isShared && ref.GetApp() != "" && part.GetApp() != ref.GetApp()
		return !isOtherApp && part.GetProject() == ref.GetProject() && part.GetWorkspace() == ref.GetWorkspace()
	}
	isUnrelated := func(c *deploymentpb.Consequence) bool { return !concerns(c.GetKind(), c.GetApp()) }
	a := &attention{reader: v}
	for _, cause := range status.GetCauses() {
		cause.Moved = slices.DeleteFunc(cause.Moved, isUnrelated)
		cause.Waiting = slices.DeleteFunc(cause.Waiting, isUnrelated)
		if len(cause.Moved)+len(cause.Waiting) > 0 {
			a.Causes = append(a.Causes, cause)
		}
	}
	related := map[string]bool{}
	for _, p := range status.GetProblems() {
		if concerns(p.GetSubject().GetKind(), p.GetSubject().GetApp()) {
			related[p.GetKey()] = true
			related[p.GetCause()] = true
		}
	}
	a.problems = slices.DeleteFunc(status.Problems, func(p *deploymentpb.Problem) bool { return !related[p.GetKey()] })
	return a, nil
}

// CauseCards returns the causes as a page shows them.
func (a *attention) CauseCards() []causeCard { return a.reader.causeCards(a.Causes) }

// Notices returns the unexplained problems as a page lists them.
func (a *attention) Notices() shortList[notice] {
	var all []notice
	for _, p := range a.unexplained() {
		title := problemState(p, a.reader.plain(p.GetTitle()))
		all = append(all, notice{title, a.reader.plain(p.GetDetail()), subjectPath(p.GetSubject()), a.reader.todoFor(p)})
	}
	return newShortList(all, noticesUnfolded)
}

// unexplained returns the problems that neither another problem nor the card of a cause explains.
func (a *attention) unexplained() (all []*deploymentpb.Problem) {
	for _, p := range a.problems {
		hasCard := deploymentpb.IsCauseKind(p.GetKind()) && hasCause(a.Causes, p.GetSubject().GetName())
		if p.GetCause() == "" && !hasCard {
			all = append(all, p)
		}
	}
	return all
}

func hasCause(causes []*deploymentpb.Cause, machine string) bool {
	return slices.ContainsFunc(causes, func(c *deploymentpb.Cause) bool { return c.GetMachine() == machine })
}

// worst returns the most severe problem of a subject, or nil. The name of a part of a project is its appName.
func (a *attention) worst(kind, name string) *deploymentpb.Problem {
	for _, p := range a.problems {
		s := p.GetSubject()
		if s.GetKind() == kind && cmp.Or(appName(s.GetApp()), s.GetName()) == name {
			return p
		}
	}
	return nil
}

// summary says how bad the problems are. It is empty if there are none.
func (a *attention) summary() state {
	notices := len(a.unexplained())
	words := "One thing needs attention"
	if n := len(a.Causes) + notices; n > 1 {
		words = fmt.Sprintf("%d things need attention", n)
	}
	// An outage that has no notice of its own must show in the headline.
	isExplainedOutage := func(p *deploymentpb.Problem) bool {
		return p.GetCause() != "" && p.GetSeverity() == deploymentpb.Problem_SEVERITY_OUTAGE
	}
	switch {
	case slices.ContainsFunc(a.Causes, (*deploymentpb.Cause).Down), slices.ContainsFunc(a.problems, isExplainedOutage):
		return failure("Something is down")
	case notices > 0:
		return problemState(a.problems[0], words)
	case len(a.Causes) == 1:
		return warning("Everything is running without machine " + a.Causes[0].GetMachine())
	case len(a.Causes) > 1:
		return warning(fmt.Sprintf("Everything is running without %d of the machines", len(a.Causes)))
	}
	return state{}
}

// problemState returns words in the color of a problem.
func problemState(p *deploymentpb.Problem, words string) state {
	if p.GetSeverity() > deploymentpb.Problem_SEVERITY_WARNING {
		return failure(words)
	}
	return warning(words)
}

// subjectPath returns the page that says more about the subject of a problem.
func subjectPath(s *deploymentpb.Subject) string {
	switch s.GetKind() {
	case "machine":
		return machinePath(s.GetName())
	case "token":
		return "/access"
	case "project":
		return "/p/" + url.PathEscape(s.GetApp().GetProject())
	case "schedule":
		return appPath(s.GetApp(), "schedules", url.PathEscape(s.GetName()))
	case "job":
		return "/jobs/" + url.PathEscape(s.GetName())
	}
	return partPath(s.GetKind(), s.GetApp())
}
