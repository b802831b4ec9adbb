package sso

import (
	"math/rand/v2"
	"slices"
	"testing"

	"waypoint/api/ssopb"
	"waypoint/internal/access"
	"waypoint/test/must"
)

func rulesFor(t *testing.T, rights ...string) (rules []*ssopb.Rule) {
	for _, text := range rights {
		text = "email:a@x.example=developer" + text
		rule, err := ParseRule(text)
		must.NoError(t, err)
		if FormatRule(rule) != text {
			t.Fatalf("%s is written as %s", text, FormatRule(rule))
		}
		rules = append(rules, rule)
	}
	return rules
}

func TestRulesAddUpWhereOneTokenCanSayIt(t *testing.T) {
	for _, tt := range [][3]string{
		{":shop@staging", ":blog@staging", ":blog,shop@staging"},
		{":shop@staging", ":shop@pr-*", ":shop@pr-*,staging"},
		{":shop@staging", "@pr-*,staging", "@pr-*,staging"},
		{":shop@staging", ":blog@default", ":shop@staging"},
		{"@staging", ":shop", ":shop"},
		{":shop@staging", "", ""},
	} {
		if got := FormatRule(combine(rulesFor(t, tt[0], tt[1]))); got != "=developer"+tt[2] {
			t.Errorf("%q and %q give %q, want %q", tt[0], tt[1], got, tt[2])
		}
	}
}

// The project shop is in its generation 1, so rules for generation 0 do not count for it.
func TestRulesNeverCombineIntoMore(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(list ...string) string { return list[random.IntN(len(list))] }
	for range 3000 {
		var rules []*ssopb.Rule
		for range 1 + random.IntN(4) {
			rule := rulesFor(t, pick("", ":shop", ":blog", ":shop,blog")+pick("", "@staging", "@pr-*", "@pr-1*", "@pr-1,staging"))[0]
			if slices.Contains(rule.GetProjects(), "shop") {
				rule.Generations = map[string]uint32{"shop": random.Uint32N(2)}
			}
			rules = append(rules, rule)
		}
		sum := combine(rules)
		for _, project := range []string{"shop", "blog", "other"} {
			for _, workspace := range []string{"", "default", "staging", "pr-1", "pr-12", "pr-2"} {
				allows := func(rule *ssopb.Rule) bool {
					isCurrent := project != "shop" || rule.GetGenerations()[project] == 1
					hasProject := len(rule.GetProjects()) == 0 || isCurrent && slices.Contains(rule.GetProjects(), project)
					return hasProject && access.Workspaces(rule.GetWorkspaces()).Has(workspace)
				}
				some := slices.ContainsFunc(rules, allows)
				if allows(sum) && !some || workspace == "" && some && !allows(sum) {
					t.Fatalf("%v give %v, which is wrong for %s in %q", rules, sum, project, workspace)
				}
			}
		}
	}
}
