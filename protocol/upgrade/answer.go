package upgrade

import (
	"fmt"
	"strings"

	"waypoint/protocol"
)

// conclude sets the result and the answer.
func (a *Assessment) conclude() {
	var blocked []Component
	upgrades := 0
	servers := 0
	for _, part := range a.Components {
		if part.Action == protocol.First || part.Action == protocol.TooNew {
			blocked = append(blocked, part)
		}
		if part.Kind == protocol.PartNode {
			servers++
		}
		if part.Action == protocol.Upgrade || part.Action == protocol.Back {
			upgrades++
		}
	}
	switch {
	case len(blocked) > 0 && blocked[0].Kind == protocol.PartNode && blocked[0].Action == protocol.TooNew:
		a.Result = Unsafe
		a.Answer = fmt.Sprintf("Not possible: %s is older than release %s of server %s. "+
			"Servers can go back by one release, until their upgrade is finalized.", a.Release, blocked[0].Release, blocked[0].Name)
	case a.Probation != nil && protocol.CompareReleases(a.Release, a.Probation.Release) > 0:
		a.Result = Unsafe
		a.Answer = fmt.Sprintf("Not safe yet: the upgrade to %s must be finalized first, with %q.",
			a.Probation.Release, protocol.FinalizeCommand)
	case len(blocked) > 0:
		a.Result = Unsafe
		a.Answer = "Not safe yet: " + obstacles(blocked) + "."
	case len(a.Missing) > 0:
		a.Result = Unclear
		a.Answer = "Cannot tell: " + strings.Join(a.Missing, "; ") + "."
	case upgrades == 0:
		a.Result = Safe
		running := count(servers, "server runs", "servers run")
		a.Answer = fmt.Sprintf("Nothing to upgrade: %s already.", running+" "+a.Release)
	case a.Back:
		a.Result = Safe
		a.Answer = fmt.Sprintf("Safe: %s can go back to %s, one at a time.", count(upgrades, "server", "servers"), a.Release)
	default:
		a.Result = Safe
		upgradable := count(upgrades, "server", "servers")
		a.Answer = fmt.Sprintf("Safe: %s can be upgraded to %s, one at a time.", upgradable, a.Release)
	}
}

// Verdict says in two words what to do about a component. Its mark is "!" if that must happen before
// the servers are upgraded, "?" if it is not known, and otherwise " ".
func (c *Component) Verdict() (mark, verdict string) {
	verb := "upgrade"
	if c.Kind == protocol.PartEntrypoint {
		verb = "redeploy"
	}
	switch c.Action {
	case protocol.First:
		return "!", verb + " first"
	case protocol.TooNew:
		return "!", "too new"
	case protocol.Unknown:
		return "?", "not known"
	case protocol.Upgrade:
		return " ", "upgrade"
	case protocol.Back:
		return " ", "go back"
	case protocol.Later:
		return " ", verb + " after"
	}
	return " ", "may stay"
}

// obstacles says what to do before the servers can be upgraded.
func obstacles(blocked []Component) string {
	if blocked[0].Kind == protocol.PartNode {
		return blocked[0].Advice // The other obstacles depend on which release is chosen instead.
	}
	if len(blocked) == 1 {
		verb := "must be upgraded first"
		switch {
		case blocked[0].Action == protocol.TooNew:
			verb = "needs a newer server release"
			if blocked[0].Count > 1 {
				verb = "need a newer server release"
			}
		case blocked[0].Kind == protocol.PartEntrypoint:
			verb = "must be redeployed first"
		}
		return blocked[0].subject() + " " + verb
	}
	numbers := map[protocol.PartKind]int{}
	for _, part := range blocked {
		numbers[part.Kind] += part.Count
	}
	var words []string
	for _, kind := range []protocol.PartKind{protocol.PartEntrypoint, protocol.PartRunner, protocol.PartCLI} {
		if n := numbers[kind]; n > 0 {
			words = append(words, count(n, string(kind), string(kind)+"s"))
		}
	}
	return enumerate(words) + " would be disconnected"
}

// subject names a component in a sentence.
func (c *Component) subject() string {
	switch c.Kind {
	case protocol.PartEntrypoint:
		return fmt.Sprintf("%s of %s", count(c.Count, "entrypoint", "entrypoints"), c.Name)
	case protocol.PartCLI:
		return fmt.Sprintf("the %s of %s", plural(c.Count, "command line", "command lines"), c.Name)
	}
	return fmt.Sprintf("%s %s", c.Kind, c.Name)
}

func plural(n int, one, more string) string {
	if n == 1 {
		return one
	}
	return more
}

func count(n int, one, more string) string { return fmt.Sprintf("%d %s", n, plural(n, one, more)) }
