package runner

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/runner/projectfile"
	"waypoint/test/must"
)

// groupOf returns a group of apps, each given as "web db:ready cache:started?". The question mark means optional.
func groupOf(apps ...string) *startGroup {
	var all []*projectfile.App
	for _, text := range apps {
		words := strings.Fields(text)
		app := &projectfile.App{Name: words[0]}
		for _, word := range words[1:] {
			word, optional := strings.CutSuffix(word, "?")
			name, condition, _ := strings.Cut(word, ":")
			d := projectfile.Dependency{App: name, Condition: projectfile.Condition(condition), Optional: optional}
			app.Dependencies = append(app.Dependencies, d)
		}
		all = append(all, app)
	}
	return newStartGroup(all)
}

func TestAppsStartTogetherAndWaitOnlyForTheirConditions(t *testing.T) {
	g := groupOf("db", "api", "init db:started", "web db:ready")
	var turns []string // Only the member whose turn it is writes.
	err := g.runTogether(t.Context(), func(m *member) error {
		turns = append(turns, m.app.Name)
		m.noteStarted()
		if m.app.Name == "db" { // It becomes ready only with the help of two others.
			<-g.members["api"].started
			<-g.members["init"].started
		}
		return m.awaitSuccess()
	})
	must.NoError(t, err)
	if len(turns) != 4 || turns[0] != "db" || turns[3] != "web" {
		t.Errorf("the apps have started as %q", turns)
	}
}

func TestAFailureStopsTheAppsThatDependOnIt(t *testing.T) {
	failure := errors.New("broken")
	for name, c := range map[string]struct {
		together bool
		apps     []string
		released []string
	}{
		"together":          {true, []string{"bad", "a bad:completed", "b a:ready", "c bad:started", "d bad:ready?", "e"}, []string{"d", "e"}},
		"in order":          {false, []string{"a", "bad", "b"}, []string{"a"}},
		"in order, allowed": {false, []string{"a bad:ready?", "b bad:ready", "bad"}, []string{"a"}},
	} {
		g := groupOf(c.apps...)
		run := g.runInOrder
		if c.together {
			run = g.runTogether
		}
		var mu sync.Mutex
		var released []string
		err := run(t.Context(), func(m *member) error {
			m.noteStarted()
			if m.app.Name == "bad" {
				return failure
			}
			if err := m.awaitSuccess(); err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			released = append(released, m.app.Name)
			return nil
		})
		slices.Sort(released)
		if err != failure || !slices.Equal(released, c.released) {
			t.Errorf("%s: released %q, with the error %v", name, released, err)
		}
	}
}

func TestExitsAreExcusedWhileOtherAppsStart(t *testing.T) {
	g := groupOf("worker", "api")
	worker, api := g.members["worker"], g.members["api"]
	worker.setStarting(true)
	api.setStarting(true)
	p := newPatience(worker)
	want := func(excused bool, i instance) {
		t.Helper()
		i.failure = "ended"
		if p.excuses([]instance{i}) != excused {
			t.Fatalf("want %t for %+v", excused, i)
		}
	}
	want(true, instance{exits: 7})
	want(false, instance{isFinal: true})
	if other := newPatience(api); other.excuses([]instance{{failure: "ended", exits: 3}}) {
		t.Error("two apps that fail excuse each other")
	}
	api.noteReady()
	want(true, instance{exits: 7})
	want(true, instance{exits: 8})
	want(false, instance{exits: 9})
	if p.moreTime(time.Hour) == 0 || p.moreTime(0) != 0 {
		t.Error("the time limit does not count from when the other app became ready")
	}
}
