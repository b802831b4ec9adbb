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
)

const (
	day = 24 * time.Hour

	scanEvery = 5 * time.Second
	// grace is how long most problems must last to be told: restarts and elections take less.
	grace = time.Minute
	// slowGrace is that of problems which are expected for a while, or often pass.
	slowGrace = 10 * time.Minute
	// flapWindow is the time after its end in which a problem that comes back is flapping.
	flapWindow = 2 * time.Hour
	// keepResolved is how long an alert is kept after its end. It is longer than jobsBack.
	keepResolved = day + time.Hour

	maxGroupAlerts = 1000 // workspaces and tokens cost nothing, and each can have alerts
	commandAlerts  = 200
)

// calm is how long a problem must be gone before its end is told.
func calm(flaps uint32) time.Duration {
	return []time.Duration{30 * time.Second, 10 * time.Minute, time.Hour}[min(flaps, 2)]
}

// watch looks for problems while there are targets.
func (n Notifier) watch(ctx context.Context, lead leader.Term) error {
	var w *watcher
	for ctx.Err() == nil {
		if added := state.NewWatchSet(); len(n.Store.Read().Watch(added).NotifyTargets()) == 0 {
			w, _ = nil, added.Wait(ctx)
			continue
		}
		if w == nil {
			w = &watcher{Notifier: n, began: n.Now()}
		}
		if err := w.scan(ctx).record(ctx, lead); err != nil && ctx.Err() == nil {
			n.Logger.Warn("cannot record alerts, retrying", "error", err)
		}
		_ = task.Sleep(ctx, scanEvery)
	}
	return ctx.Err()
}

// watcher is what a leader remembers from scan to scan. Losing it only delays alerts.
type watcher struct {
	Notifier
	began    time.Time
	streaks  map[string]streak // by key
	restarts map[string]restarts
	vitals   vitals
}

// streak is since when a problem has been there, or gone, in each scan.
type streak struct {
	bad   bool
	since time.Time
}

// scan is one look at everything. Its checks call bad, fine or unknown for each problem that something can have.
type scan struct {
	*watcher
	tx  *state.Tx
	now time.Time

	alerts   map[string]*notifypb.Alert // by key, with the changes
	counts   map[string]int             // of those, by group
	seen     map[string]streak
	unclear  []string // prefixes of keys
	changes  []*notifypb.Alert
	outdated []string
	lapsed   bool // a target is to be disabled, which any command for alerts does
}

func (w *watcher) scan(ctx context.Context) *scan {
	w.askVitals(ctx)
	s := &scan{watcher: w, tx: w.Store.Read(), now: w.Now(), alerts: map[string]*notifypb.Alert{}, counts: map[string]int{}, seen: map[string]streak{}}
	for _, a := range s.tx.Alerts() {
		s.alerts[a.GetEvent().GetKey()] = a
		s.counts[group(a.GetEvent())]++
	}
	s.checkServers()
	s.checkRunners()
	s.checkExpiries()
	checkOrders(s)
	s.checkTargets()
	s.checkDeployments()
	s.checkApps()
	s.checkProjects()
	s.closeRest()
	w.streaks = s.seen
	return s
}

func (s *scan) record(ctx context.Context, lead leader.Term) error {
	var commands []*commandpb.NotifyAlerts
	for part := range slices.Chunk(s.changes, commandAlerts) {
		commands = append(commands, &commandpb.NotifyAlerts{Alerts: part})
	}
	for part := range slices.Chunk(s.outdated, commandAlerts) {
		commands = append(commands, &commandpb.NotifyAlerts{Forget: part})
	}
	if s.lapsed && len(commands) == 0 {
		commands = append(commands, &commandpb.NotifyAlerts{})
	}
	for _, c := range commands {
		if err := apply(ctx, lead, &commandpb.Command_NotifyAlerts{NotifyAlerts: c}); err != nil {
			return err
		}
	}
	return nil
}

// open reports whether targets were told of a problem, and not of its end.
func (s *scan) open(key string) bool {
	return s.alerts[key] != nil && !s.alerts[key].GetEvent().GetResolved()
}

// streak notes a finding, and returns since when it has been the same.
func (s *scan) streak(key string, bad bool) time.Time {
	last, known := s.streaks[key]
	if !known || last.bad != bad {
		last = streak{bad, s.now}
	}
	s.seen[key] = last
	return last.since
}

// bad raises an alert once a problem has lasted for a time. The event needs key, texts and app; the key begins with the type.
func (s *scan) bad(hold time.Duration, e *notifypb.Event) {
	since := s.streak(e.GetKey(), true)
	if s.open(e.GetKey()) || s.now.Sub(since) < hold {
		return
	}
	var flaps uint32
	if last := s.alerts[e.GetKey()]; last != nil && since.Sub(last.GetEvent().GetAt().AsTime()) < flapWindow {
		flaps = last.GetFlaps() + 1
		e.Impact += fmt.Sprintf(" It keeps coming back, so you hear of it again only after %s without it.", amount.Span(calm(flaps)))
	}
	if e.At = timestamppb.New(s.now); e.GetSince() == nil {
		e.Since = timestamppb.New(since)
	}
	s.put(e, flaps)
}

// fine ends the alert of a problem that has been gone for long enough.
func (s *scan) fine(key, title, impact string) {
	if !s.open(key) {
		return
	}
	if since := s.streak(key, false); s.now.Sub(since) >= calm(s.alerts[key].GetFlaps()) {
		s.resolve(key, title, impact, since)
	}
}

// unknown leaves the alerts as they are whose keys have a prefix.
func (s *scan) unknown(prefix string) { s.unclear = append(s.unclear, prefix) }

func (s *scan) resolve(key, title, impact string, at time.Time) {
	old := s.alerts[key].GetEvent()
	s.put(&notifypb.Event{
		Key: key, App: old.GetApp(), Resolved: true, Title: title, Detail: old.GetDetail(), Impact: impact, Since: old.GetSince(), At: timestamppb.New(at),
	}, s.alerts[key].GetFlaps())
}

func (s *scan) put(e *notifypb.Event, flaps uint32) {
	old := s.alerts[e.GetKey()]
	if old == nil {
		if s.counts[group(e)] >= maxGroupAlerts {
			return
		}
		s.counts[group(e)]++
	}
	e.Type, _, _ = strings.Cut(e.GetKey(), "/")
	e.Title, e.Detail, e.Impact, e.Next = shorten.Line(e.GetTitle(), 200), shorten.Line(e.GetDetail(), 400), shorten.Line(e.GetImpact(), 250), shorten.Line(e.GetNext(), 350)
	alert := &notifypb.Alert{Event: e, Revision: old.GetRevision() + 1, Flaps: flaps}
	s.alerts[e.GetKey()], s.changes = alert, append(s.changes, alert)
}

// group returns the project and the first two parts of the key. Too many alerts of one group keep back no others.
func group(e *notifypb.Event) string {
	eventType, rest, _ := strings.Cut(e.GetKey(), "/")
	kind, _, _ := strings.Cut(rest, "/")
	return keyOf(eventType, kind, e.GetApp().GetProject())
}

// closeRest ends the alerts about things that no check has met, and forgets old ones.
func (s *scan) closeRest() {
	for _, key := range slices.Sorted(maps.Keys(s.alerts)) {
		e := s.alerts[key].GetEvent()
		_, met := s.seen[key]
		switch {
		case e.GetResolved():
			if s.now.Sub(e.GetAt().AsTime()) > keepResolved {
				s.outdated = append(s.outdated, key)
			}
		case met || slices.ContainsFunc(s.unclear, func(prefix string) bool { return strings.HasPrefix(key, prefix) }):
		case e.GetType() == notifypb.TypeExpiry || strings.HasPrefix(key, jobPrefix): // their end is no news
			s.outdated = append(s.outdated, key)
		default:
			s.fine(key, "No longer applies: "+e.GetTitle(), "It was removed or turned off.")
		}
	}
}

// keyOf returns the key of a problem. It ends with a slash, so that it is the prefix of no other.
func keyOf(eventType string, parts ...string) string {
	return eventType + "/" + strings.Join(parts, "/") + "/"
}
