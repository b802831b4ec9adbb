package notify

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/notifypb"
	"waypoint/fsm/state"
	"waypoint/internal/amount"
	"waypoint/internal/shorten"
	"waypoint/internal/task"
	"waypoint/rpc/diagnosis/problems"
)

const (
	day = 24 * time.Hour

	scanEvery = 5 * time.Second
	// A problem is flapping if it comes back within flapWindow after its end.
	flapWindow = 2 * time.Hour
	// remindEvery is the time between two messages about a problem that lasts.
	remindEvery = 7 * day
	// keepResolved is how long an alert is kept after its end. It is longer than jobsBack.
	keepResolved = day + time.Hour

	// maxGroupAlerts bounds the alerts of one group, because users can create workspaces and tokens at will,
	// and each of those can have alerts.
	maxGroupAlerts = 1000
	// commandAlerts bounds the alerts in one command.
	commandAlerts = 200
)

// quietPeriod returns how long a problem must be gone before its end is reported. The period grows when the
// problem flaps.
func quietPeriod(flaps uint32) time.Duration {
	switch flaps {
	case 0:
		return 30 * time.Second
	case 1:
		return 10 * time.Minute
	}
	return time.Hour
}

// watch looks for problems while there are targets.
func (n Notifier) watch(ctx context.Context, term leader.Term) error {
	var w *watcher
	beats := &heartbeats{Notifier: n, term: term}
	defer beats.running.Wait()
	for ctx.Err() == nil {
		changes := state.NewWatchSet()
		targets := n.Store.Read().Watch(changes).NotifyTargets()
		if len(targets) == 0 {
			// Nothing is scanned without targets, so what the watcher remembers would be outdated afterward.
			w = nil
			_ = changes.Wait(ctx)
			continue
		}
		if w == nil {
			w = &watcher{Notifier: n}
		}
		result := w.scan()
		if err := result.record(ctx, term); err != nil && ctx.Err() == nil {
			n.Logger.Warn("cannot record alerts, retrying", "error", err)
		}
		beats.sendDue(ctx, result)
		_ = task.Sleep(ctx, scanEvery)
	}
	return ctx.Err()
}

// watcher is what a leader remembers from scan to scan. Losing this memory only delays alerts.
type watcher struct {
	Notifier
	streaks  map[string]streak // by the key of the problem
	restarts RestartCounter
}

// streak says since when every scan has found a problem present, or every scan has found it absent.
type streak struct {
	present bool
	since   time.Time
}

// scan is one comparison of the problems with the alerts.
type scan struct {
	*watcher
	tx  *state.Tx
	now time.Time

	alerts   map[string]*notifypb.Alert // by key; includes the changes of this scan
	counts   map[string]int             // the number of alerts in each group
	seen     map[string]streak          // the streaks of the problems that this scan has looked at
	changes  []*notifypb.Alert          // the alerts to record
	outdated []string                   // the keys of the alerts to forget
	problems []*problems.Problem
}

func (w *watcher) scan() *scan {
	s := &scan{
		watcher: w,
		tx:      w.Store.Read(),
		now:     w.Now(),
		alerts:  map[string]*notifypb.Alert{},
		counts:  map[string]int{},
		seen:    map[string]streak{},
	}
	for _, a := range s.tx.Alerts() {
		s.alerts[a.GetEvent().GetKey()] = a
		s.counts[group(a.GetEvent())]++
	}
	report := problems.Find(problems.Input{
		State:     s.tx,
		Now:       s.now,
		Servers:   w.Members(),
		Vitals:    w.Vitals(),
		URL:       w.URL,
		Restarts:  w.restarts.count(s.tx, s.now),
		ForAlerts: true,
	})
	s.problems = report.Problems
	s.reportAll(report)
	s.checkDeployments()
	s.closeRest(report.Unknown)
	w.streaks = s.seen
	return s
}

func (s *scan) record(ctx context.Context, term leader.Term) error {
	var commands []*commandpb.NotifyAlerts
	for part := range slices.Chunk(s.changes, commandAlerts) {
		commands = append(commands, &commandpb.NotifyAlerts{Alerts: part})
	}
	for part := range slices.Chunk(s.outdated, commandAlerts) {
		commands = append(commands, &commandpb.NotifyAlerts{Forget: part})
	}
	hasEnded := func(target *notifypb.Target) bool {
		end, ends := s.tx.TargetEnd(target)
		return ends && !end.After(s.now)
	}
	// Any NotifyAlerts command disables the targets that have ended.
	if len(commands) == 0 && slices.ContainsFunc(s.tx.NotifyTargets(), hasEnded) {
		commands = append(commands, &commandpb.NotifyAlerts{})
	}
	for _, c := range commands {
		if err := apply(ctx, term, &commandpb.Command_NotifyAlerts{NotifyAlerts: c}); err != nil {
			return err
		}
	}
	return nil
}

// isOpen reports whether targets were told of a problem, and not yet of its end.
func (s *scan) isOpen(key string) bool {
	return s.alerts[key] != nil && !s.alerts[key].GetEvent().GetResolved()
}

// streak notes whether a problem is present, and returns since when every scan has found the same.
func (s *scan) streak(key string, present bool) time.Time {
	current, known := s.streaks[key]
	if !known || current.present != present {
		current = streak{present: present, since: s.now}
	}
	s.seen[key] = current
	return current.since
}

// reportProblem raises an alert once a problem has lasted for the time hold. The event needs its key, its texts
// and its app. The key begins with the event's type.
func (s *scan) reportProblem(hold time.Duration, e *notifypb.Event) {
	since := s.streak(e.GetKey(), true)
	if s.isOpen(e.GetKey()) || s.now.Sub(since) < hold {
		return
	}
	var flaps uint32
	previous := s.alerts[e.GetKey()]
	if previous != nil && since.Sub(previous.GetEvent().GetAt().AsTime()) < flapWindow {
		flaps = previous.GetFlaps() + 1
		note := fmt.Sprintf(" It keeps coming back, so you hear of it again only after %s without it.",
			amount.Span(quietPeriod(flaps)))
		if strings.HasPrefix(e.GetKey(), notifypb.TypeMachine) {
			e.Next += note // The impact of this type is a list.
		} else {
			e.Impact += note
		}
	}
	e.At = timestamppb.New(s.now)
	if e.GetSince() == nil {
		e.Since = timestamppb.New(since)
	}
	s.put(e, flaps)
}

// remind repeats an open alert that is a week old, with the present texts of its problem.
func (s *scan) remind(e *notifypb.Event) {
	old := s.alerts[e.GetKey()]
	if !s.isOpen(e.GetKey()) || s.now.Sub(old.GetEvent().GetAt().AsTime()) < remindEvery {
		return
	}
	e.Reminder = true
	e.At = timestamppb.New(s.now)
	e.Since = old.GetEvent().GetSince()
	s.put(e, old.GetFlaps())
}

// reportHealthy ends the alert of a problem once the problem has been gone for its quiet period.
func (s *scan) reportHealthy(key, title, impact string) {
	if !s.isOpen(key) {
		return
	}
	since := s.streak(key, false)
	if s.now.Sub(since) >= quietPeriod(s.alerts[key].GetFlaps()) && !s.awaitsCause(key) {
		s.resolve(key, title, impact, since)
	}
}

// resolve ends an open alert.
func (s *scan) resolve(key, title, impact string, at time.Time) {
	old := s.alerts[key].GetEvent()
	e := &notifypb.Event{
		Key:      key,
		App:      old.GetApp(),
		Cause:    old.GetCause(),
		Resolved: true,
		Title:    title,
		Detail:   old.GetDetail(),
		Impact:   impact,
		Since:    old.GetSince(),
		At:       timestamppb.New(at),
	}
	s.put(e, s.alerts[key].GetFlaps())
}

// put adds or replaces the alert of an event. It drops a new alert if the alert's group is full. Previews have no
// alerts: their pull requests show how they are.
func (s *scan) put(e *notifypb.Event, flaps uint32) {
	if s.tx.IsPreview(e.GetApp()) {
		return
	}
	old := s.alerts[e.GetKey()]
	if old == nil {
		if s.counts[group(e)] >= maxGroupAlerts {
			return
		}
		s.counts[group(e)]++
	}
	e.Type, _, _ = strings.Cut(e.GetKey(), "/")
	e.Title = shorten.Line(e.GetTitle(), 200)
	e.Detail = shorten.Line(e.GetDetail(), 700)
	e.Impact = shorten.Line(e.GetImpact(), 250)
	e.Next = shorten.Line(e.GetNext(), 350)
	alert := &notifypb.Alert{Event: e, Revision: old.GetRevision() + 1, Flaps: flaps}
	s.alerts[e.GetKey()] = alert
	s.changes = append(s.changes, alert)
}

// group returns the group of an event: the first two parts of its key, and its project. The number of alerts is
// limited for each group, so that one group with too many alerts does not keep back the alerts of other groups.
func group(e *notifypb.Event) string {
	eventType, rest, _ := strings.Cut(e.GetKey(), "/")
	kind, _, _ := strings.Cut(rest, "/")
	return eventType + "/" + kind + "/" + e.GetApp().GetProject()
}

// closeRest ends the alerts about things that no check has looked at, and forgets old alerts. It leaves the alerts
// alone whose keys begin with an entry of unknown.
func (s *scan) closeRest(unknown []string) {
	for _, key := range slices.Sorted(maps.Keys(s.alerts)) {
		e := s.alerts[key].GetEvent()
		_, checked := s.seen[key]
		coversKey := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
		switch {
		case e.GetResolved():
			if s.now.Sub(e.GetAt().AsTime()) > keepResolved {
				s.outdated = append(s.outdated, key)
			}
		case checked || slices.ContainsFunc(unknown, coversKey): // The alert stays as it is.
		case e.GetType() == notifypb.TypeExpiry || strings.HasPrefix(key, jobPrefix):
			// Nobody needs to hear that an expiring or failed thing is gone.
			s.outdated = append(s.outdated, key)
		default:
			s.reportHealthy(key, "No longer applies: "+e.GetTitle(), "It was removed or turned off.")
		}
	}
}
