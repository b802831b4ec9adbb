package history

import (
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/historypb"
)

// partPlanner names the parts of a workspace that go back further than the rest. At a point of the journal, those are the
// parts that the journal does not follow: they come from the backup before that point.
type partPlanner struct{ *planner }

// noteOlder notes such parts of the checkpoint that the plan has taken.
func (p partPlanner) noteOlder(c *checkpointpb.Checkpoint) {
	base := p.tx.Checkpoint(p.plan.GetPoint().GetBaseId())
	if base == nil {
		return
	}

	names := c.WithoutJournal()
	for _, v := range c.GetVolumes() {
		if isPlain := v.GetId() == ""; isPlain && v.GetBackupId() != "" {
			names = append(names, "volume "+v.GetName())
		}
	}
	for _, name := range names {
		p.plan.OlderParts = append(p.plan.OlderParts, &historypb.Part{Name: name, At: base.GetTakenAt()})
	}
}

func (p partPlanner) sayOlder() {
	for _, part := range p.plan.GetOlderParts() {
		p.say("The journal does not follow %s, so that goes back further, to its backup of %s.",
			part.GetName(), p.timeAndAge(part.GetAt().AsTime()))
	}
}

// timesText returns a text such as "10:30, except database queue (10:00)".
func (p partPlanner) timesText() string {
	var older []string
	for _, part := range p.plan.GetOlderParts() {
		older = append(older, part.GetName()+" ("+p.timeText(part.GetAt().AsTime())+")")
	}
	return p.timeText(p.plan.GetAt().AsTime()) + prefixed(", except ", strings.Join(older, " and "))
}

// question returns what the user is asked before the plan replaces data.
func (p partPlanner) question() string {
	if len(p.plan.GetOlderParts()) == 0 {
		return "Restore it?"
	}
	return "Restore it to " + p.timesText() + "?"
}

// sayDropped says since when each of some parts loses its writes.
func (p partPlanner) sayDropped(parts []string) {
	const sentence = "All writes since %s are dropped from: %s."
	others := slices.DeleteFunc(slices.Clone(parts), func(name string) bool { return p.older(name) != nil })
	if len(others) > 0 {
		p.say(sentence, p.timeText(p.plan.GetAt().AsTime()), strings.Join(others, "; "))
	}

	for _, name := range parts {
		if part := p.older(name); part != nil {
			p.say(sentence, p.timeText(part.GetAt().AsTime()), name)
		}
	}
}

func (p partPlanner) older(name string) *historypb.Part {
	for _, part := range p.plan.GetOlderParts() {
		if part.GetName() == name {
			return part
		}
	}
	return nil
}
