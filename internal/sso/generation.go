package sso

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/projectpb"
	"waypoint/api/ssopb"
)

// Predecessors knows the destroyed projects of each name; state.Tx is one.
type Predecessors interface {
	Predecessor(project string) *projectpb.Predecessor
}

// SetGenerations records in each rule of new settings for which generation of its projects the rule was written. If
// the old settings have given the same people the same role in a project, the generation stays, so that saving the
// settings again renews nothing.
func SetGenerations(settings, old *ssopb.Settings, known Predecessors) {
	for _, rule := range settings.GetRules() {
		rule.Generations = map[string]uint32{}
		for _, project := range rule.GetProjects() {
			generation := known.Predecessor(project).NextGeneration()
			for _, earlier := range old.GetRules() {
				if sameGrant(earlier, rule) && slices.Contains(earlier.GetProjects(), project) {
					generation = earlier.GetGenerations()[project]
				}
			}
			if generation > 0 {
				rule.Generations[project] = generation
			}
		}
	}
}

// sameGrant reports whether two rules give the same people the same role in the same workspaces.
func sameGrant(a, b *ssopb.Rule) bool {
	samePeople := proto.Equal(&ssopb.Rule{Who: a.GetWho()}, &ssopb.Rule{Who: b.GetWho()})
	return samePeople && a.GetRole() == b.GetRole() && slices.Equal(sorted(a.GetWorkspaces()), sorted(b.GetWorkspaces()))
}

// Suspended returns the rules that were written for projects which have been destroyed since. Each returned rule
// names only the destroyed projects.
func Suspended(s *ssopb.Settings, known Predecessors) []*ssopb.Rule {
	var list []*ssopb.Rule
	for _, rule := range s.GetRules() {
		destroyed := slices.DeleteFunc(slices.Clone(rule.GetProjects()), func(project string) bool {
			return rule.GetGenerations()[project] >= known.Predecessor(project).GetInheritance().GetTokensSince()
		})
		if len(destroyed) > 0 {
			list = append(list, &ssopb.Rule{
				Who:        rule.GetWho(),
				Role:       rule.GetRole(),
				Projects:   destroyed,
				Workspaces: rule.GetWorkspaces(),
			})
		}
	}
	return list
}
