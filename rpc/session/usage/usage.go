// Package usage keeps the CPU and memory of the instances that are attached to this node: the newest figures of each
// instance, and the peaks of each app for a week. It also keeps a week of the requests that this node has taken at the
// URLs of apps. All of it is in memory, and a file carries the peaks and the requests over a restart.
//
// It must not know streams, the replicated state or other nodes.
package usage

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"waypoint/api/apppb"
	"waypoint/api/entrypointpb"
	"waypoint/protocol"
)

// maxAge is how long figures count as current.
const maxAge = 4 * protocol.UsageInterval

// App names an app in a workspace.
type App struct{ Project, App, Workspace string }

// AppOf returns the app that a reference names.
func AppOf(ref *apppb.Ref) App { return App{ref.GetProject(), ref.GetApp(), ref.GetWorkspace()} }

// Compare orders apps by their names.
func (a App) Compare(b App) int {
	return cmp.Or(cmp.Compare(a.Project, b.Project), cmp.Compare(a.App, b.App), cmp.Compare(a.Workspace, b.Workspace))
}

// Sample is the newest figures of an instance.
type Sample struct {
	Instance string // id
	App      App
	Usage    *entrypointpb.Usage // never changed
	at       time.Time
}

// Store has the figures. It is safe for concurrent use.
type Store struct {
	Traffic Traffic

	now func() time.Time

	mu        sync.Mutex
	newest    map[string]Sample // by instance id
	histories map[App]*history
}

// NewStore returns an empty store. The clock is the cluster's, so that the peaks of all nodes have the same steps.
func NewStore(now func() time.Time) *Store {
	return &Store{now: now, newest: map[string]Sample{}, histories: map[App]*history{}}
}

// Now returns the time of the store's clock.
func (s *Store) Now() time.Time { return s.now() }

// Add adds the figures that an instance has just sent.
func (s *Store) Add(instance string, app App, u *entrypointpb.Usage) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newest[instance] = Sample{Instance: instance, App: app, Usage: u, at: now}
	if s.histories[app] == nil {
		s.histories[app] = &history{}
	}
	s.histories[app].add(now, u)
}

// Remove removes the newest figures of an instance that has left. Its peaks stay.
func (s *Store) Remove(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.newest, instance)
}

// Current returns the figures of the last minute, in any order.
func (s *Store) Current() []Sample {
	oldest := s.now().Add(-maxAge)
	s.mu.Lock()
	defer s.mu.Unlock()
	samples := slices.Collect(maps.Values(s.newest))
	return slices.DeleteFunc(samples, func(sample Sample) bool { return sample.at.Before(oldest) })
}

// Prune removes the peaks that are too old, and those of apps that do not exist any more.
func (s *Store) Prune(exists func(App) bool) {
	now := s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.histories, func(app App, h *history) bool { return !h.prune(now) || !exists(app) })
}
