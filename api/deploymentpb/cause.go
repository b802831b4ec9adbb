package deploymentpb

import (
	"fmt"
	"slices"
	"strings"

	"waypoint/api/apppb"
)

// The kinds of causes.
const (
	CauseMachineOff      = "machine-off"
	CauseMachineImpaired = "machine-impaired"
	CauseMachineDrained  = "machine-drained"
)

// IsCauseKind reports whether the problems of a kind are also listed as causes.
func IsCauseKind(kind string) bool {
	return kind == CauseMachineOff || kind == CauseMachineImpaired || kind == CauseMachineDrained
}

// Causes tells which symptoms need not be shown, because one of the causes explains them.
type Causes []*Cause

// ExplainServer reports whether a cause explains why a server is drained or does not respond.
func (causes Causes) ExplainServer(name string) bool {
	return name != "" && slices.ContainsFunc(causes, func(c *Cause) bool { return c.GetServer() == name })
}

// Explain reports whether a cause explains why an "app", a "database" or a "volume" is down or weakened.
func (causes Causes) Explain(kind string, ref *apppb.Ref) bool {
	return causes.anyWaiting(ref, func(c *Consequence) bool {
		return c.GetKind() == kind && c.GetApp().GetApp() == ref.GetApp()
	})
}

// ExplainWarning reports whether a cause explains one of the warnings in the status of an app.
func (causes Causes) ExplainWarning(ref *apppb.Ref, warning string) bool {
	return causes.anyWaiting(ref, func(c *Consequence) bool { return slices.Contains(c.GetWarnings(), warning) })
}

// anyWaiting reports whether something that waits in the workspace of ref matches.
func (causes Causes) anyWaiting(ref *apppb.Ref, matches func(*Consequence) bool) bool {
	for _, cause := range causes {
		for _, c := range cause.GetWaiting() {
			inWorkspace := c.GetApp().GetProject() == ref.GetProject() && c.GetApp().GetWorkspace() == ref.GetWorkspace()
			if inWorkspace && matches(c) {
				return true
			}
		}
	}
	return false
}

// Down reports whether something does not work at all because of the cause.
func (c *Cause) Down() bool { return slices.ContainsFunc(c.GetWaiting(), (*Consequence).GetDown) }

// DescribeConsequences joins the texts of at most limit consequences, and counts the rest.
func DescribeConsequences(all []*Consequence, limit int) string {
	var texts []string
	for _, c := range all[:min(len(all), limit)] {
		texts = append(texts, c.GetText())
	}
	if len(all) > limit {
		texts = append(texts, fmt.Sprintf("and %d more", len(all)-limit))
	}
	return strings.Join(texts, ", ")
}
