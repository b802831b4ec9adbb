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

// latest returns the last event of each problem: tests, then problems before their ends, the cluster's before the projects'.
func latest(m *notifypb.Message) []*notifypb.Event {
	var list []*notifypb.Event
	for _, e := range m.GetEvents() {
		list = append(slices.DeleteFunc(list, func(old *notifypb.Event) bool { return old.GetKey() == e.GetKey() }), e)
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

// urgent reports whether a message has a problem that lasts.
func urgent(m *notifypb.Message) bool {
	return slices.ContainsFunc(latest(m), func(e *notifypb.Event) bool { return !e.GetResolved() && !e.IsTest() })
}

// text returns the title of a message, and a body of at most so many bytes. Where not all details fit, the later events
// have only their titles, or are only counted.
func (s Sender) text(m *notifypb.Message, most int) (title, body string) {
	events := latest(m)
	if len(events) == 0 {
		return "", ""
	}
	title = events[0].GetTitle()
	if len(events) > 1 {
		title += fmt.Sprintf(" (and %d more)", len(events)-1)
	}
	const footer = 250 // bytes
	var b strings.Builder
	shown, brief := 0, false
	for i, e := range events {
		part := details(e) + "\n"
		if len(events) > 1 {
			part = e.GetTitle() + "\n" + part
		}
		if brief = brief || i > 0 && b.Len()+len(part) > most*2/3; brief {
			part = e.GetTitle() + "\n"
		}
		if i > 0 && b.Len()+len(part) > most-footer {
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
		when = fmt.Sprintf("%s, from %s", amount.Took(e.GetAt().AsTime().Sub(since).Round(time.Second)), since.Format(layout))
	default:
		when = since.Format(layout)
	}
	if e.GetRepeats() > 0 && !e.IsTest() {
		repeats = fmt.Sprintf("%d times since the last message", e.GetRepeats()+1)
	}
	why, began := "Details", "Since"
	if e.GetResolved() {
		why, began = "Before", "Lasted"
	}
	var b strings.Builder
	for _, line := range [][2]string{{why, e.GetDetail()}, {began, when}, {"Happened", repeats}, {"Now", e.GetImpact()}, {"Next", e.GetNext()}} {
		if line[1] != "" {
			b.WriteString(line[0] + ": " + line[1] + "\n")
		}
	}
	return b.String()
}
