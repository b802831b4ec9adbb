// Package placement reads the rules that say on which machines an app may run, such as "disk == ssd", and decides
// whether a machine matches them. It decides as a Docker swarm does, so that the servers and the swarm agree.
//
// It must not know where labels are stored, nor how a platform enforces the rules.
package placement

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Rules can use these keys besides those of labels.
const (
	KeyName = "name" // the machine's name
	KeyRole = "role" // RoleManager or RoleWorker
)

// LabelZone is the key of the label that machines share if they may fail together. Copies of volumes, members of
// databases and instances are spread over its values.
const LabelZone = "zone"

// These are the roles of machines in the swarm. A machine outside of a swarm counts as a manager.
const (
	RoleManager = "manager"
	RoleWorker  = "worker"
)

// MaxRules is how many rules an app may have.
const MaxRules = 32

// word matches the keys and values of labels.
var word = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// Rule requires that a machine has a value for a key or, if it is negated, that it does not have that value.
type Rule struct {
	Key, Value string
	Negated    bool
}

// Parse reads "KEY == VALUE" or "KEY != VALUE". The spaces are optional.
func Parse(text string) (Rule, error) {
	key, value, negated := strings.Cut(text, "!=")
	if !negated {
		key, value, _ = strings.Cut(text, "==")
	}
	r := Rule{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value), Negated: negated}
	if !word.MatchString(r.Key) || !word.MatchString(r.Value) {
		return Rule{}, fmt.Errorf(`%q is not a rule such as "disk == ssd" or "zone != east"`, text)
	}
	if r.Key == KeyRole && !slices.Contains([]string{RoleManager, RoleWorker}, strings.ToLower(r.Value)) {
		return Rule{}, fmt.Errorf("%q names no role: a machine is a %s or a %s", text, RoleManager, RoleWorker)
	}
	return r, nil
}

// Operator returns "==" or "!=".
func (r Rule) Operator() string {
	if r.Negated {
		return "!="
	}
	return "=="
}

func (r Rule) String() string { return r.Key + " " + r.Operator() + " " + r.Value }

// Check returns an error if there are too many rules, or if one cannot be parsed.
func Check(rules []string) error {
	if len(rules) > MaxRules {
		return fmt.Errorf("%d rules are too many: give at most %d", len(rules), MaxRules)
	}
	for _, text := range rules {
		if _, err := Parse(text); err != nil {
			return err
		}
	}
	return nil
}

// CheckLabel returns an error if a machine cannot have this label.
func CheckLabel(key, value string) error {
	if key == KeyName || key == KeyRole {
		return fmt.Errorf("each machine has a %s already, which rules can use: choose another key", key)
	}
	if !word.MatchString(key) || !word.MatchString(value) {
		return fmt.Errorf(`%q is not a label such as disk=ssd: `+
			`its key and its value each have up to 63 letters, digits, "_", "." and "-"`, key+"="+value)
	}
	return nil
}

// Describe returns rules for a message, such as "disk == ssd, zone != east".
func Describe(rules []string) string { return strings.Join(rules, ", ") }

// Machine is what rules can ask about a machine.
type Machine struct {
	Name   string
	Worker bool
	Labels map[string]string
}

// Matches reports whether the machine satisfies all rules. Case does not count in values. No machine satisfies a rule
// that cannot be parsed.
func (m Machine) Matches(rules []string) bool {
	for _, text := range rules {
		r, err := Parse(text)
		if err != nil || strings.EqualFold(m.value(r.Key), r.Value) == r.Negated {
			return false
		}
	}
	return true
}

func (m Machine) value(key string) string {
	switch {
	case key == KeyName:
		return m.Name
	case key == KeyRole && m.Worker:
		return RoleWorker
	case key == KeyRole:
		return RoleManager
	}
	return m.Labels[key]
}
