package rollout

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/fsm/state"
	"waypoint/internal/pid1"
)

const (
	isAttached = deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED
	isDetached = deploymentpb.InstanceState_INSTANCE_STATE_DETACHED
	isLost     = deploymentpb.InstanceState_INSTANCE_STATE_LOST
	isExited   = deploymentpb.InstanceState_INSTANCE_STATE_EXITED
)

var (
	testTiming = Timing{MinHealthy: 3 * time.Second, Canary: 10 * time.Second, Deadline: time.Minute}
	testNow    = time.Unix(1_700_000_000, 0)
)

func ago(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(testNow.Add(-d)) }

// row is an instance that has run for an hour with "old" and wants "new".
func row(changes ...func(*deploymentpb.Instance)) *deploymentpb.Instance {
	i := &deploymentpb.Instance{
		State: isAttached, ChildPid: 7, ChildStarts: 1, ChildConfig: []byte("old"), RestartWanted: []byte("new"),
		StartedAt: ago(time.Hour), ChildSince: ago(time.Hour), ChangedAt: ago(time.Hour),
		Phase: deploymentpb.Phase_PHASE_READY,
	}
	for _, change := range changes {
		change(i)
	}
	return i
}

func granted(config string, starts uint32, before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) {
		i.RestartGrant = &deploymentpb.RestartGrant{Starts: starts, Config: []byte(config), At: ago(before)}
	}
}

// restarted has used a grant for a configuration, which it got that long ago.
func restarted(config string, before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) {
		granted(config, 1, before)(i)
		i.ChildStarts, i.ChildConfig, i.RestartWanted, i.ChildSince = 2, []byte(config), nil, ago(before)
	}
}

func started(before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) { i.StartedAt, i.ChildSince = ago(before), ago(before) }
}

func wanting(config string) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) { i.RestartWanted = []byte(config) }
}

func in(s deploymentpb.InstanceState, before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) {
		i.State, i.ChangedAt = s, ago(before)
		if s == isExited {
			i.ChildPid, i.RestartWanted = 0, nil
		}
	}
}

func childless(before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) { i.ChildPid, i.ChildSince = 0, ago(before) }
}

func asked(i *deploymentpb.Instance) { i.AskedToEnd = true }

// newcomer was started with "new".
func newcomer(before time.Duration) func(*deploymentpb.Instance) {
	return func(i *deploymentpb.Instance) {
		started(before)(i)
		i.ChildConfig, i.RestartWanted = []byte("new"), nil
	}
}

func unready(i *deploymentpb.Instance) { i.Phase = deploymentpb.Phase_PHASE_UNREADY }

// yielded has exited that long ago, so that the platform starts a successor with "new".
func yielded(before time.Duration) *deploymentpb.Instance {
	i := row(granted("new", 1, before+time.Second), in(isExited, before), asked)
	i.ExitCode = pid1.ExitForRestart
	return i
}

func TestGrantsDependOnTheRows(t *testing.T) {
	type rows = []*deploymentpb.Instance
	for name, c := range map[string]struct {
		rows    rows
		budget  string
		grants  int
		next    time.Duration
		stopped bool
	}{
		"all want":                        {rows{row(), row(), row()}, "2", 2, 0, false},
		"one instance":                    {rows{row()}, "25%", 1, 0, false},
		"one that has just started":       {rows{row(started(time.Second))}, "25%", 1, 2 * time.Second, false},
		"all have just started":           {rows{row(started(time.Second)), row(started(2 * time.Second))}, "1", 0, time.Second, false},
		"one of two has just started":     {rows{row(started(time.Second)), row()}, "1", 0, 2 * time.Second, false},
		"one that has started is last":    {rows{row(started(time.Second)), row(), row()}, "2", 1, 2 * time.Second, false},
		"budget for both":                 {rows{row(started(time.Second)), row()}, "2", 2, 2 * time.Second, false},
		"one is restarting":               {rows{row(granted("new", 1, time.Second)), row(), row()}, "2", 1, 59 * time.Second, false},
		"restarting, no child":            {rows{row(granted("new", 1, time.Second), childless(0)), row(), row()}, "1", 0, time.Minute, false},
		"one is back, not healthy":        {rows{row(restarted("new", time.Second)), row(), row()}, "1", 0, 9 * time.Second, false},
		"one is back, still a canary":     {rows{row(restarted("new", 3*time.Second)), row(), row()}, "1", 0, 7 * time.Second, false},
		"one is back and proven":          {rows{row(restarted("new", 10*time.Second)), row(), row()}, "1", 1, 0, false},
		"another one is proven":           {rows{row(newcomer(10 * time.Second)), row(restarted("new", 3*time.Second)), row(), row()}, "1", 1, 0, false},
		"another one, not healthy":        {rows{row(newcomer(10 * time.Second)), row(restarted("new", time.Second)), row(), row()}, "1", 0, 2 * time.Second, false},
		"the proven one is gone":          {rows{row(newcomer(time.Hour), in(isExited, 0)), row(restarted("new", 3*time.Second)), row(), row()}, "1", 0, 7 * time.Second, false},
		"back with an older one":          {rows{row(restarted("other", 3*time.Second)), row(), row()}, "1", 1, 0, false},
		"grant no longer wanted":          {rows{row(granted("new", 1, time.Second), wanting("")), row(), row()}, "1", 1, 0, false},
		"grant for an older one":          {rows{row(granted("other", 1, time.Second)), row()}, "1", 1, 59 * time.Second, false},
		"one is lost with its node":       {rows{row(in(isLost, time.Second)), row(), row()}, "1", 0, 59 * time.Second, false},
		"one is detached":                 {rows{row(in(isDetached, time.Second)), row(), row()}, "2", 1, 59 * time.Second, false},
		"lost, and replaced":              {rows{row(in(isLost, 20*time.Second)), row(started(10 * time.Second)), row(), row()}, "1", 1, 40 * time.Second, false},
		"lost after the newest start":     {rows{row(in(isLost, 10*time.Second)), row(started(20 * time.Second)), row(), row()}, "1", 0, 50 * time.Second, false},
		"two lost, one replaced":          {rows{row(in(isLost, 20*time.Second)), row(in(isDetached, 20*time.Second)), row(started(10 * time.Second)), row()}, "1", 0, 40 * time.Second, false},
		"lost with the new one":           {rows{row(newcomer(30*time.Second), in(isLost, 20*time.Second)), row(newcomer(10 * time.Second)), row()}, "1", 0, 40 * time.Second, false},
		"one is gone":                     {rows{row(in(isDetached, time.Minute)), row(), row()}, "1", 1, 0, false},
		"one has exited":                  {rows{row(in(isExited, 0)), row(), row()}, "1", 1, 0, false},
		"exited ones do not count":        {rows{row(in(isExited, 0)), row(in(isExited, 0)), row(), row()}, "50%", 1, 0, false},
		"one has no child":                {rows{row(childless(time.Second)), row()}, "1", 0, 59 * time.Second, false},
		"one never had a child":           {rows{row(childless(time.Minute)), row()}, "1", 1, 0, false},
		"failed, exited":                  {rows{row(restarted("new", 9*time.Second), in(isExited, time.Second)), row(), row()}, "1", 0, 0, true},
		"was asked to end":                {rows{row(restarted("new", 9*time.Second), in(isExited, time.Second), asked), row(), row()}, "1", 1, 0, false},
		"failed, grant not used":          {rows{row(granted("new", 1, 9*time.Second), in(isExited, time.Second)), row(), row()}, "1", 0, 0, true},
		"failed, detached long ago":       {rows{row(restarted("new", 2*time.Minute), in(isDetached, 70*time.Second)), row(), row()}, "1", 0, 0, true},
		"failed, without a child":         {rows{row(restarted("new", 70*time.Second), wanting("new"), childless(time.Minute)), row(), row()}, "1", 0, 0, true},
		"failed, others may restart":      {rows{row(restarted("new", 9*time.Second), in(isExited, time.Second)), row(), row()}, "2", 1, 0, false},
		"failed with an older one":        {rows{row(restarted("other", 9*time.Second), in(isExited, time.Second)), row(), row()}, "1", 1, 0, false},
		"failed counts in the size":       {rows{row(restarted("new", 9*time.Second), in(isExited, 0)), row(), row(), row()}, "50%", 1, 0, false},
		"exited long after its grant":     {rows{row(restarted("new", time.Hour), in(isExited, 0)), row(), row()}, "1", 1, 0, false},
		"grant not used in time":          {rows{row(granted("new", 1, time.Minute)), row(), row()}, "1", 0, 0, true},
		"not used in time, older one":     {rows{row(granted("other", 1, time.Minute)), row(), row()}, "1", 1, 0, false},
		"replaced":                        {rows{row(restarted("new", 2*time.Minute), in(isExited, 100*time.Second)), row(newcomer(time.Minute)), row()}, "1", 1, 0, false},
		"replaced, too young":             {rows{row(restarted("new", 2*time.Minute), in(isExited, 100*time.Second)), row(newcomer(50 * time.Second)), row()}, "1", 0, 10 * time.Second, true},
		"started before the failure":      {rows{row(restarted("new", 2*time.Minute), in(isExited, 100*time.Second)), row(newcomer(3 * time.Minute)), row()}, "1", 0, 0, true},
		"new ones do not add up":          {rows{row(restarted("new", 9*time.Second), in(isExited, 8*time.Second)), row(newcomer(7 * time.Second)), row(), row()}, "50%", 0, 53 * time.Second, true},
		"all fail their checks":           {rows{row(unready), row(unready), row(unready)}, "1", 3, 0, false},
		"the restarted one fails them":    {rows{row(unready, restarted("other", time.Minute), wanting("new")), row(), row()}, "1", 1, 0, false},
		"exited to restart":               {rows{yielded(time.Second), row(), row()}, "1", 0, 59 * time.Second, false},
		"its successor is a canary":       {rows{yielded(5 * time.Second), row(newcomer(4 * time.Second)), row()}, "1", 0, 6 * time.Second, false},
		"its successor is proven":         {rows{yielded(11 * time.Second), row(newcomer(10 * time.Second)), row()}, "1", 1, 0, false},
		"one successor for two":           {rows{yielded(30 * time.Second), row(newcomer(20 * time.Second)), yielded(time.Second), row()}, "1", 0, 59 * time.Second, false},
		"its successor has restarted too": {rows{yielded(time.Hour), yielded(30 * time.Second), row(newcomer(20 * time.Second)), row()}, "1", 1, 0, false},
		"no successor in time":            {rows{yielded(time.Minute), row(), row()}, "1", 0, 0, true},
		"newer one wanted by some":        {rows{row(), row(wanting("newer"))}, "2", 2, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStatus(c.rows, testNow, testTiming)
			grants := len(s.selectInstances(limitOf(c.budget)))
			if grants != c.grants || s.next != c.next || s.stopped(grants) != c.stopped {
				t.Errorf("%d grants, next after %v, stopped %v; want %d, %v, %v",
					grants, s.next, s.stopped(grants), c.grants, c.next, c.stopped)
			}
		})
	}
}

func limitOf(text string) func(int) int {
	return func(size int) int { return state.MaxUnavailable(&configpb.Policy{MaxUnavailable: text}, size) }
}

func TestOldestInstancesRestartFirst(t *testing.T) {
	var rows []*deploymentpb.Instance
	for _, seconds := range []int{1, 50, 70, 60, 2, 70} {
		i := row(started(time.Duration(seconds) * time.Second))
		i.Id = fmt.Sprint(len(rows), " ", seconds)
		rows = append(rows, i)
	}
	for limit, want := range map[string]string{"3": "[2 70]", "4": "[2 70 5 70]", "6": "[2 70 5 70 3 60 1 50 0 1 4 2]"} {
		var got []string
		for _, i := range newStatus(rows, testNow, testTiming).selectInstances(limitOf(limit)) {
			got = append(got, i.GetId())
		}
		if fmt.Sprint(got) != want {
			t.Errorf("at most %s: %v, want %s", limit, got, want)
		}
	}
}

// TestBlockedRolloutIsLogged lets instances disappear again and again.
func TestBlockedRolloutIsLogged(t *testing.T) {
	var log bytes.Buffer
	r := New(Config{Timing: testTiming, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	r.logged = map[string]progress{}
	plan := func(at time.Duration, config string, away deploymentpb.InstanceState) (logged int, next time.Duration) {
		now := testNow.Add(at)
		lost := row(in(away, 0))
		lost.ChangedAt = timestamppb.New(now)
		s := newStatus([]*deploymentpb.Instance{lost, row(wanting(config)), row(wanting(config))}, now, testTiming)
		r.log(&deploymentpb.Deployment{Id: "d"}, s, len(s.selectInstances(limitOf("1"))))
		return strings.Count(log.String(), "rolling restart blocked"), s.next
	}
	for _, c := range []struct {
		at     time.Duration
		config string
		away   deploymentpb.InstanceState
		logged int
		next   time.Duration
	}{
		{0, "new", isDetached, 0, time.Minute},
		{50 * time.Second, "new", isDetached, 0, 10 * time.Second},
		{60 * time.Second, "new", isDetached, 1, time.Minute},
		{70 * time.Second, "new", isDetached, 1, time.Minute},
		{80 * time.Second, "new", isExited, 1, 0}, // one gets a grant
		{90 * time.Second, "new", isDetached, 1, time.Minute},
		{200 * time.Second, "new", isDetached, 1, time.Minute},
		{210 * time.Second, "newer", isExited, 1, 0},
		{220 * time.Second, "newer", isDetached, 1, time.Minute},
		{279 * time.Second, "newer", isDetached, 1, time.Second},
		{280 * time.Second, "newer", isDetached, 2, time.Minute},
	} {
		if logged, next := plan(c.at, c.config, c.away); logged != c.logged || next != c.next {
			t.Errorf("after %v: logged %d times, next after %v; want %d and %v", c.at, logged, next, c.logged, c.next)
		}
	}
	if !strings.Contains(log.String(), "unavailable=1") || !strings.Contains(log.String(), "config policy -max-unavailable") {
		t.Errorf("the log says %s", log.String())
	}
}

// simulation is instances that restart when they get a grant, with a time of its own.
type simulation struct {
	*rapid.T
	now    time.Time
	size   int
	rows   []*deploymentpb.Instance
	events []event     // by instance
	lost   map[int]int // by step: who loses its home node
	late   bool        // "bad" ends all instances that run with it, but not at once
	step   int
}

// event is what happens to an instance later.
type event struct {
	at   time.Time // zero: nothing
	do   func()
	last time.Time // when its newest restart began
}

func newSimulation(t *rapid.T) *simulation {
	w := &simulation{T: t, now: testNow, size: rapid.IntRange(1, 30).Draw(t, "size")}
	for i := range w.size {
		r := row(wanting("bad"))
		r.Id = fmt.Sprint("i", i)
		r.ChildSince = ago(time.Duration(rapid.IntRange(0, 5).Draw(t, "age")) * time.Second)
		w.rows = append(w.rows, r)
	}
	w.events = make([]event, w.size)
	w.lost, w.late = map[int]int{}, rapid.Bool().Draw(t, "late")
	for range rapid.IntRange(0, 10).Draw(t, "losses") {
		w.lost[rapid.IntRange(0, 300).Draw(t, "step")] = rapid.IntRange(0, w.size-1).Draw(t, "who")
	}
	return w
}

func (w *simulation) stamp() *timestamppb.Timestamp { return timestamppb.New(w.now) }

func (w *simulation) later(i int, limit int, do func()) {
	w.events[i].at, w.events[i].do = w.now.Add(time.Duration(rapid.IntRange(0, limit).Draw(w.T, "later"))*100*time.Millisecond), do
}

// maxLife is how long failing instances run at most, in tenths of a second.
func (w *simulation) maxLife() int {
	if w.late {
		return int(testTiming.Canary.Milliseconds()/100) - 1
	}
	return 20
}

// grant begins a restart, which ends with a child or, with "bad", maybe not.
func (w *simulation) grant(i int) {
	r := w.rows[i]
	r.RestartGrant = &deploymentpb.RestartGrant{Starts: r.ChildStarts, Config: r.RestartWanted, At: w.stamp()}
	w.events[i].last = w.now
	w.later(i, 50, func() {
		r.ChildPid, r.ChildSince = 0, w.stamp()
		w.later(i, 50, func() {
			fails := string(r.RestartWanted) == "bad" && (w.late || rapid.IntRange(0, 4).Draw(w.T, "fails") == 0)
			r.ChildPid, r.ChildSince, r.ChildConfig, r.RestartWanted = 8, w.stamp(), r.RestartWanted, nil
			r.ChildStarts++
			if fails {
				w.later(i, w.maxLife(), func() { r.State, r.ChangedAt, r.ChildPid = isExited, w.stamp(), 0 })
			}
		})
	})
}

// lose makes an instance lose its home node for a while.
func (w *simulation) lose(i int) {
	r := w.rows[i]
	r.State, r.ChangedAt = isLost, w.stamp()
	w.later(i, 100, func() { r.State, r.ChangedAt = isAttached, w.stamp() })
}

// restarting counts the instances that have started a restart and have not run for
// MinHealthy since, failed ones included.
func (w *simulation) restarting() int {
	n := 0
	for i, r := range w.rows {
		begun := !w.events[i].last.IsZero()
		if begun && (r.GetChildPid() == 0 || r.RestartDue() || w.now.Sub(r.GetChildSince().AsTime()) < testTiming.MinHealthy) {
			n++
		}
	}
	return n
}

// run lets time pass until nothing has happened for a while.
func (w *simulation) run(limit func(int) int) {
	for idle := 0; idle < 150; idle++ {
		s := newStatus(w.rows, w.now, testTiming)
		for _, r := range s.selectInstances(limit) {
			idle = 0
			for i := range w.rows {
				if w.rows[i] == r {
					w.grant(i)
				}
			}
		}
		if got := w.restarting(); got > limit(w.size) {
			w.Fatalf("%d of %d restart at a time, at most %d may", got, w.size, limit(w.size))
		}
		w.now, w.step = w.now.Add(100*time.Millisecond), w.step+1
		if i, ok := w.lost[w.step]; ok && w.events[i].at.IsZero() && w.rows[i].GetState() == isAttached {
			idle = 0
			w.lose(i)
		}
		for i := range w.events {
			if a := w.events[i]; !a.at.IsZero() && !a.at.After(w.now) {
				idle, w.events[i].at = 0, time.Time{}
				a.do()
			}
		}
	}
}

// No more than allowed restart at a time. A configuration that ends some instances
// soon, or all of them within Canary, ends no more than that. The next one reaches
// all instances.
func TestNeverTooManyRestartAtATime(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		w := newSimulation(r)
		limit := limitOf(rapid.SampledFrom([]string{"25%", "1", "3", "50%"}).Draw(r, "limit"))
		w.run(limit)
		ended, waiting := 0, 0
		for _, i := range w.rows {
			if i.GetState() == isExited {
				ended++
			} else if len(i.GetRestartWanted()) > 0 {
				waiting++
			}
		}
		if ended > limit(w.size) || waiting > 0 && ended < limit(w.size) {
			r.Fatalf("of %d, %d have exited and %d wait; %d may be unavailable", w.size, ended, waiting, limit(w.size))
		}
		for i, row := range w.rows {
			if w.events[i].last = (time.Time{}); row.GetState() != isExited {
				row.RestartWanted = []byte("good")
			}
		}
		w.run(limit)
		for _, i := range w.rows {
			if i.GetState() != isExited && string(i.GetChildConfig()) != "good" {
				r.Fatalf("not restarted: %v", i)
			}
		}
	})
}

// BenchmarkStatus plans for a large deployment.
func BenchmarkStatus(b *testing.B) {
	rows := make([]*deploymentpb.Instance, 10_000)
	for i := range rows {
		rows[i] = row()
	}
	for b.Loop() {
		newStatus(rows, testNow, testTiming).selectInstances(limitOf("25%"))
	}
}
