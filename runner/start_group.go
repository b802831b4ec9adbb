package runner

import (
	"context"
	"errors"
	"sync"

	"waypoint/errs"
	"waypoint/internal/task"
	"waypoint/runner/projectfile"
)

// startGroup has the apps that one job deploys, and starts each of them when its dependencies allow.
//
// Apps that start together still take turns until their platform has started their instances, and only wait for these
// side by side. So they start in the order of the file, and each finds the volumes and networks of those before it.
type startGroup struct {
	order   []*member
	members map[string]*member
	turn    chan struct{} // has a value while it is a member's turn
	goesOn  bool          // a failure never stops the members that do not depend on the failed one

	mu       sync.Mutex
	starting int // how many members are on their way to being ready
	progress int // how often a member has become ready
}

// member is an app in a startGroup. The methods that stages call do nothing for a nil member.
type member struct {
	group *startGroup
	app   *projectfile.App

	started   chan struct{} // is closed when the instances have been started
	ended     chan struct{} // is closed when the job is done with the app
	err       error         // is set before ended is closed
	isLeftOut bool          // err is from a dependency, and the app was not touched

	// isDispensable says that another member is to be deployed even if this member fails.
	isDispensable bool
	// The following fields belong to the member's own goroutine.
	hasTurn, isStarting bool
}

// dependencyError says that an app was left out, because an app that it depends on has failed or was left out too.
type dependencyError struct{ app string }

func (e *dependencyError) Error() string {
	return "it depends on " + e.app + ", which has not succeeded"
}

func newStartGroup(apps []*projectfile.App) *startGroup {
	g := &startGroup{members: map[string]*member{}, turn: make(chan struct{}, 1)}
	for _, app := range projectfile.StartOrder(apps) {
		m := &member{group: g, app: app, started: make(chan struct{}), ended: make(chan struct{})}
		for _, d := range m.dependencies() {
			other := g.members[d.App]
			other.isDispensable = other.isDispensable || d.Optional
		}
		g.order = append(g.order, m)
		g.members[app.Name] = m
	}
	return g
}

// runInOrder calls deploy for one member after the other. It ends at the first failure that the project file does not
// allow for.
func (g *startGroup) runInOrder(ctx context.Context, deploy func(*member) error) error {
	for _, m := range g.order {
		m.run(ctx, deploy)
		if m.err != nil && !m.isDispensable && !g.goesOn {
			break
		}
	}
	return g.failures()
}

// runTogether calls deploy for each member as soon as it may start. A failure stops only the members that depend on the
// failed member.
func (g *startGroup) runTogether(ctx context.Context, deploy func(*member) error) error {
	var running task.WaitGroup
	for _, m := range g.order {
		if len(m.dependencies()) == 0 {
			m.takeTurn() // Goroutines would not take their turns in order.
		}
		running.Go(func() { m.run(ctx, deploy) })
	}
	running.Wait()
	return g.failures()
}

// failures returns the errors of the members, without those that merely follow from others.
func (g *startGroup) failures() error {
	var all []error
	for _, m := range g.order {
		_, follows := errors.AsType[*dependencyError](m.err)
		repeatsCancel := len(all) > 0 && errs.Is(m.err, errs.Canceled)
		if m.err != nil && !follows && !repeatsCancel {
			all = append(all, m.err)
		}
	}
	if len(all) == 1 {
		return all[0]
	}
	return errors.Join(all...)
}

// dependencies returns the app's dependencies that are in the group.
func (m *member) dependencies() []projectfile.Dependency {
	var all []projectfile.Dependency
	for _, d := range m.app.Dependencies {
		if m.group.members[d.App] != nil {
			all = append(all, d)
		}
	}
	return all
}

// run waits for the member's dependencies and its turn, and calls deploy. No wait here needs to watch ctx, because each
// is for members that end when ctx does.
func (m *member) run(ctx context.Context, deploy func(*member) error) {
	defer close(m.ended)
	defer m.setStarting(false)
	defer m.endTurn()
	m.err = m.awaitDependencies()
	if m.err != nil {
		m.isLeftOut = true
		return
	}
	m.takeTurn()
	if ctx.Err() != nil {
		m.err = errs.New(errs.Canceled, "deploy %s: %w", m.app.Name, context.Cause(ctx))
		return
	}
	m.setStarting(true)
	m.err = task.Protect(func() error { return deploy(m) })
	if m.err == nil {
		m.noteReady()
	}
}

// awaitDependencies waits until the conditions of all dependencies hold.
func (m *member) awaitDependencies() error {
	for _, d := range m.dependencies() {
		other := m.group.members[d.App]
		if d.Condition == projectfile.Started {
			select {
			case <-other.started:
				continue
			case <-other.ended:
			}
		}
		if err := other.await(d); err != nil {
			return err
		}
	}
	return nil
}

// await waits until the job is done with m, which is a dependency of another member.
func (m *member) await(d projectfile.Dependency) error {
	<-m.ended
	if m.err != nil && !d.Optional {
		return &dependencyError{d.App}
	}
	return nil
}

// awaitSuccess is called before the app's release. It waits until the dependencies have succeeded, also those that only
// had to be started, so that a new version does not serve beside the old version of an app that it needs.
func (m *member) awaitSuccess() error {
	if m == nil {
		return nil
	}
	m.endTurn()
	m.setStarting(false)
	defer m.setStarting(true)
	for _, d := range m.dependencies() {
		if d.Optional {
			continue
		}
		if err := m.group.members[d.App].await(d); err != nil {
			return err
		}
	}
	return nil
}

func (m *member) takeTurn() {
	if !m.hasTurn {
		m.group.turn <- struct{}{}
		m.hasTurn = true
	}
}

func (m *member) endTurn() {
	if m.hasTurn {
		<-m.group.turn
		m.hasTurn = false
	}
}

// noteStarted says that the platform has started the instances. It is called at most once.
func (m *member) noteStarted() {
	if m != nil {
		close(m.started)
		m.endTurn()
	}
}

// noteReady says that other apps can now use more of the app than before.
func (m *member) noteReady() {
	if m == nil {
		return
	}
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	m.group.progress++
}

// setStarting says whether the member is on its way to being ready. It is not while it waits or keeps failing.
func (m *member) setStarting(starting bool) {
	if m == nil || m.isStarting == starting {
		return
	}
	m.isStarting = starting
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	if starting {
		m.group.starting++
	} else {
		m.group.starting--
	}
}

// others returns the progress of the group, and whether another member is on its way to being ready.
func (m *member) others() (progress int, starting bool) {
	if m == nil {
		return 0, false
	}
	m.group.mu.Lock()
	defer m.group.mu.Unlock()
	own := 0
	if m.isStarting {
		own = 1
	}
	return m.group.progress, m.group.starting > own
}
