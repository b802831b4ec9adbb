package placement_test

import (
	"testing"

	"pgregory.net/rapid"

	"waypoint/internal/placement"
)

func TestMachinesMatchAllRules(t *testing.T) {
	m := placement.Machine{Name: "a", Labels: map[string]string{"disk": "ssd"}}
	for _, test := range []struct {
		rules []string
		want  bool
	}{
		{nil, true},
		{[]string{"disk==SSD", "name == a", "role == manager", "zone != east"}, true},
		{[]string{"disk == ssd", "name != a"}, false},
		{[]string{"zone == east"}, false},
		{[]string{"role == worker"}, false},
		{[]string{"Disk == ssd"}, false},
		{[]string{"disk"}, false},
	} {
		if got := m.Matches(test.rules); got != test.want {
			t.Errorf("%q: got %t", test.rules, got)
		}
	}
}

func TestInvalidRulesAndLabelsAreRefused(t *testing.T) {
	for _, text := range []string{"", "disk", "disk = ssd", "disk ==", "== ssd", "a == b == c", "a == b c", "role == boss"} {
		if rule, err := placement.Parse(text); err == nil {
			t.Errorf("%q is the rule %v", text, rule)
		}
	}
	for key, value := range map[string]string{"name": "a", "role": "worker", "disk": "", "a b": "c", "a": "b,c"} {
		if placement.CheckLabel(key, value) == nil {
			t.Errorf("%s=%s is a label", key, value)
		}
	}
}

func TestEitherARuleOrItsNegationMatches(t *testing.T) {
	word := rapid.StringMatching(`[a-bA-B0-1][ab_.-]{0,2}`)
	rapid.Check(t, func(t *rapid.T) {
		rule := placement.Rule{Key: word.Draw(t, "key"), Value: word.Draw(t, "value")}
		negation := placement.Rule{Key: rule.Key, Value: rule.Value, Negated: true}
		if parsed, err := placement.Parse(negation.String()); err != nil || parsed != negation {
			t.Fatalf("%v is read as %v: %v", negation, parsed, err)
		}
		m := placement.Machine{Labels: rapid.MapOf(word, word).Draw(t, "labels")}
		if m.Matches([]string{rule.String()}) == m.Matches([]string{negation.String()}) {
			t.Fatalf("%v and its negation agree about %v", rule, m)
		}
	})
}
