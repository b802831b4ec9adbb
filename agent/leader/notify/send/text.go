package send

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/notifypb"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
)

// latest returns the last event of each problem. Tests come first, then the cluster's problems, then the problems
// of projects, and then the ends of problems.
func latest(m *notifypb.Message) []*notifypb.Event {
	var list []*notifypb.Event
	for _, e := range m.GetEvents() {
		list = slices.DeleteFunc(list, func(old *notifypb.Event) bool { return old.GetKey() == e.GetKey() })
		list = append(list, e)
	}
	rank := func(e *notifypb.Event) int {
		switch {
		case e.IsTest():
			return 0
		case e.GetResolved():
			return 3
		case e.GetApp() != nil:
			return 2
		}
		return 1
	}
	slices.SortStableFunc(list, func(a, b *notifypb.Event) int { return cmp.Compare(rank(a), rank(b)) })
	return list
}

// withoutSymptoms leaves out the events that begin or end together with their cause.
func withoutSymptoms(events []*notifypb.Event) []*notifypb.Event {
	return slices.DeleteFunc(slices.Clone(events), func(e *notifypb.Event) bool {
		return e.GetCause() != "" && slices.ContainsFunc(events, func(cause *notifypb.Event) bool {
			// A symptom that begins after its cause was described is not part of that description.
			isCovered := e.GetResolved() || !e.GetAt().AsTime().After(cause.GetAt().AsTime())
			return cause.GetKey() == e.GetCause() && cause.GetResolved() == e.GetResolved() && isCovered
		})
	})
}

// urgent reports whether a message has a problem that has not ended.
func urgent(m *notifypb.Message) bool {
	return slices.ContainsFunc(latest(m), func(e *notifypb.Event) bool { return !e.GetResolved() && !e.IsTest() })
}

// text returns the title of a message, and a body of at most limit bytes. If not all details fit, the later events
// have only their titles, or are only counted.
func (s Sender) text(m *notifypb.Message, limit int) (title, body string) {
	events := withoutSymptoms(latest(m))
	if len(events) == 0 {
		return "", ""
	}
	title = events[0].GetTitle()
	if len(events) > 1 {
		title += fmt.Sprintf(" (and %d more)", len(events)-1)
	}
	const footer = 250 // bytes that are kept free for the last lines
	var b strings.Builder
	shown := 0
	titlesOnly := false
	for i, e := range events {
		part := details(e) + "\n"
		if len(events) > 1 {
			part = e.GetTitle() + "\n" + part
		}
		if i > 0 && b.Len()+len(part) > limit*2/3 {
			titlesOnly = true
		}
		// Of the symptoms that follow an earlier message about their cause, one stands for all.
		hasSameCause := func(other *notifypb.Event) bool { return e.GetCause() != "" && other.GetCause() == e.GetCause() }
		if titlesOnly || slices.ContainsFunc(events[:i], hasSameCause) {
			part = e.GetTitle() + "\n"
		}
		if i > 0 && b.Len()+len(part) > limit-footer {
			break
		}
		b.WriteString(part)
		shown++
	}
	if more := len(events) - shown + int(m.GetDropped()); more > 0 {
		fmt.Fprintf(&b, "Not shown: %s. See: waypoint status\n", amount.Count(more, "more event"))
	}
	return title, strings.TrimSpace(b.String()) + "\n\nSent by Waypoint server " + shorten.Line(s.Server, 64) + "."
}

func details(e *notifypb.Event) string {
	const layout = "2006-01-02 15:04 UTC"
	since := e.GetSince().AsTime()
	var when, repeats string
	switch {
	case e.GetSince() == nil:
	case e.GetResolved():
		lasted := e.GetAt().AsTime().Sub(since).Round(time.Second)
		when = fmt.Sprintf("%s, from %s", amount.Took(lasted), since.Format(layout))
	default:
		when = since.Format(layout)
	}
	if e.GetReminder() {
		when += "; this is a weekly reminder"
	}
	if e.GetRepeats() > 0 && !e.IsTest() {
		repeats = fmt.Sprintf("%d times since the last message", e.GetRepeats()+1)
	}
	detailLabel := "Details"
	whenLabel := "Since"
	if e.GetResolved() {
		detailLabel = "Before"
		whenLabel = "Lasted"
	}
	type line struct{ label, text string }
	lines := []line{
		{detailLabel, e.GetDetail()},
		{whenLabel, when},
		{"Happened", repeats},
		{"Now", e.GetImpact()},
		{"Next", e.GetNext()},
	}
	if e.GetType() == notifypb.TypeMachine && !e.GetResolved() {
		lines = []line{
			{whenLabel, when},
			{"Happened", repeats},
			{"Moved", e.GetImpact()},
			{"Waiting", e.GetDetail()},
			{"Do", e.GetNext()},
		}
	}
	var b strings.Builder
	for _, l := range lines {
		if l.text != "" {
			b.WriteString(l.label + ": " + l.text + "\n")
		}
	}
	return b.String()
}
