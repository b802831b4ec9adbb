package redis

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const second = time.Second

// describe returns actions as the tables name them.
func describe(actions []action) string {
	names := map[actionKind]string{
		startAsPrimary: "start as primary", startAsReplica: "start as replica of", follow: "follow",
		startServing: "serve", stopServing: "stop serving", makeEligible: "eligible", makeIneligible: "ineligible",
		markSynced: "mark synced", markReplicated: "mark replicated", requireReplica: "require a replica",
	}
	var list []string
	for _, a := range actions {
		switch {
		case a.kind == publishReport:
			list = append(list, "<"+a.report.State+">")
		case a.primary != 0:
			list = append(list, fmt.Sprint(names[a.kind], " ", a.primary))
		default:
			list = append(list, names[a.kind])
		}
	}
	return strings.Join(list, "; ")
}

// round is a case of a table. The member has the number 1.
type round struct {
	name   string
	before state
	o      observation
	want   string
}

func checkRounds(t *testing.T, rounds []round) {
	t.Helper()
	for _, r := range rounds {
		r.before.self = 1
		if _, actions := decide(r.before, r.o); describe(actions) != r.want {
			t.Errorf("%s:\n got %s\nwant %s", r.name, describe(actions), r.want)
		}
	}
}

func TestDecideStart(t *testing.T) {
	for name, c := range map[string]struct {
		self, members int
		creating      bool
		disk          disk
		want          startMode
	}{
		"the first member of a new database":     {1, 3, true, disk{}, createData},
		"it restarts before that is recorded":    {1, 3, true, disk{synced: true}, resumeAlone},
		"another member of a new database":       {2, 3, true, disk{}, rejoinOthers},
		"the only member":                        {1, 1, false, disk{synced: true}, resumeAlone},
		"the only member has lost its data":      {1, 1, false, disk{}, refuseToStart},
		"no replica has had the data yet":        {1, 3, false, disk{synced: true}, resumeAlone},
		"a replica has had the data":             {1, 3, false, disk{synced: true, replicated: true}, rejoinOthers},
		"one of three members has lost its data": {1, 3, false, disk{}, rejoinOthers},
	} {
		if got := decideStart(c.self, c.members, c.creating, c.disk); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestRejoining(t *testing.T) {
	waiting, withData := state{rejoining: true}, disk{synced: true, replicated: true}
	forSelf, forOther := []vote{{4, 1}, {4, 1}}, []vote{{4, 1}, {5, 2}, {5, 2}}
	checkRounds(t, []round{
		{"one Sentinel", waiting, observation{now: time.Hour, disk: withData, votes: forSelf[:1]}, "<waiting for another member>"},
		{
			"a majority in an old epoch", waiting,
			observation{now: time.Hour, disk: withData, votes: []vote{{4, 1}, {4, 1}, {5, 2}}}, "<waiting for another member>",
		},
		{"another primary", waiting, observation{votes: forOther}, "start as replica of 2"},
		{"named, but without data", waiting, observation{now: time.Hour, votes: forSelf}, "<without data, waiting for a primary>"},
		{"HAProxy may not have found all", waiting, observation{now: 2 * second, disk: withData, votes: forSelf}, ""},
		{"the first round comes late", newState(1, true, position{}), observation{now: time.Hour, disk: withData, votes: forSelf}, ""},
		{
			"no successor", waiting,
			observation{now: 3 * second, disk: withData, votes: forSelf, peers: map[int]*info{2: {}}}, "start as primary",
		},
		{
			"an eligible replica", waiting,
			observation{now: 29 * second, disk: withData, votes: forSelf, peers: map[int]*info{2: {eligible: true}}},
			"<waiting for a replica to take over>",
		},
		{
			"a replica was just promoted", waiting,
			observation{now: 29 * second, disk: withData, votes: forSelf, peers: map[int]*info{3: {primary: true}}},
			"<waiting for a replica to take over>",
		},
		{
			"the successor does not take over", waiting,
			observation{now: 30 * second, disk: withData, votes: forSelf, peers: map[int]*info{2: {eligible: true}}}, "start as primary",
		},
	})
}

func TestAsPrimary(t *testing.T) {
	serving := state{serving: on, term: 4, confirmedAt: time.Minute}
	promoted := state{eligible: on, term: noTerm}
	after := func(d time.Duration, votes ...vote) observation {
		redis := &info{primary: true, requiresReplica: true}
		return observation{now: time.Minute + d, disk: disk{synced: true, replicated: true}, redis: redis, votes: votes}
	}
	failed := func(o observation) observation {
		o.lastFailed = true
		return o
	}
	checkRounds(t, []round{
		{"alone", state{term: noTerm}, observation{redis: &info{primary: true}}, "mark synced; serve; <primary>"},
		{
			"its first replica", serving,
			observation{now: time.Minute, redis: &info{primary: true, replicas: map[int]int64{2: 0}}, votes: []vote{{4, 1}, {4, 1}}},
			"mark replicated; require a replica; mark synced; <primary>",
		},
		{"confirmed", serving, after(time.Hour, vote{4, 1}, vote{4, 1}), "mark synced; <primary>"},
		{"briefly unconfirmed", serving, after(6*second, vote{4, 1}), "<primary>"},
		{"cut off", serving, after(7*second, vote{4, 1}), "stop serving; <waiting for another member>"},
		{
			"one Sentinel knows of a failover", serving, after(second, vote{4, 1}, vote{4, 1}, vote{5, 3}),
			"stop serving; follow 3; <waiting for another member>",
		},
		{"promoted, which nobody knows yet", promoted, after(0, vote{4, 2}, vote{4, 2}), "ineligible; <waiting for another member>"},
		{"promoted and confirmed", promoted, after(0, vote{5, 1}, vote{4, 2}, vote{5, 1}), "ineligible; mark synced; serve; <primary>"},
		{
			"a command that has failed may have let apps in", state{term: 4}, failed(after(0)),
			"stop serving; ineligible; <waiting for another member>",
		},
		{"loading", serving, observation{redis: &info{primary: true, loading: true}}, "<loading its data>"},
		{"briefly silent", serving, observation{now: 9 * second}, ""},
		{"silent", serving, observation{now: 10 * second}, "<not answering>"},
	})
}

func TestAsReplica(t *testing.T) {
	const copying, waiting = "<copying the primary's data>", "<waiting for a primary>"
	linked := &info{follows: 2, linkUp: true}
	knowsOfReplicas := map[int]*info{2: {primary: true, requiresReplica: true}}
	at := func(run, offset int64) disk {
		return disk{synced: true, position: position{Epoch: 4, Run: run, Offset: offset}}
	}
	orphan := func(own disk, peers map[int]disk) observation {
		return observation{disk: own, redis: &info{follows: 2}, votes: []vote{{4, 2}}, peerDisks: peers}
	}
	checkRounds(t, []round{
		{"demoted", state{serving: on}, observation{redis: &info{follows: 2}}, "stop serving; " + waiting},
		{"copying", state{}, observation{redis: &info{follows: 2, copying: true}}, copying},
		{
			"the copy is not on the disk", state{},
			observation{redis: &info{follows: 2, linkUp: true, rewriting: true}, peers: knowsOfReplicas}, copying,
		},
		{"the primary thinks that it is alone", state{}, observation{redis: linked, peers: map[int]*info{2: {primary: true}}}, copying},
		{"the primary does not answer", state{}, observation{redis: linked}, copying},
		{"the copy is complete", state{}, observation{redis: linked, peers: knowsOfReplicas}, "mark synced; eligible; <replica>"},
		{"it stays eligible without its primary", state{linked: true, eligible: on}, orphan(at(1, 5), nil), waiting},

		{"restarted, too early to compare", state{}, orphan(at(1, 5), nil), waiting},
		{"restarted, nobody answers", state{}, orphan(at(1, 5), map[int]disk{}), waiting},
		{"restarted without data", state{}, orphan(disk{}, map[int]disk{3: {}}), waiting},
		{"the third has older data", state{}, orphan(at(1, 5), map[int]disk{3: at(1, 4)}), "eligible; " + waiting},
		{"the third has the same data", state{}, orphan(at(1, 5), map[int]disk{3: at(1, 5)}), "eligible; " + waiting},
		{"the third has newer data", state{eligible: on}, orphan(at(1, 5), map[int]disk{3: at(2, 1)}), "ineligible; " + waiting},
		{"the primary is back with data", state{}, orphan(at(1, 5), map[int]disk{2: at(1, 4)}), waiting},
		{"the primary is back without data", state{}, orphan(at(1, 5), map[int]disk{2: {}}), "eligible; " + waiting},
	})
}

func TestAReplicaComparesOnlyAfterItHasWaitedForItsPrimary(t *testing.T) {
	s, _ := decide(newState(1, true, position{}), observation{now: time.Minute, votes: []vote{{4, 2}, {4, 2}}})
	for after, want := range map[time.Duration]int{primaryWait - 1: 0, primaryWait: 2} {
		if got := s.needs(observation{now: time.Minute + after, redis: &info{follows: 2}}).peerDisks; len(got) != want {
			t.Errorf("after %s it asks the members %v", after, got)
		}
	}
}

func TestLagsAreCoarse(t *testing.T) {
	s := newState(1, false, position{})
	for _, c := range []struct {
		now    time.Duration
		offset int64
		want   string
	}{
		{0, 10000, `"lags":{"2":8192,"3":0}`},
		{9 * second, 20000, `"lags":{"2":8192,"3":0}`},
		{10 * second, 20000, `"lags":{"2":16384,"3":8192}`},
	} {
		redis := &info{primary: true, offset: c.offset, replicas: map[int]int64{2: 0, 3: 9000}}
		var actions []action
		s, actions = decide(s, observation{now: c.now, redis: redis, votes: []vote{{4, 1}, {4, 1}}})
		want := `{"state":"primary","epoch":4,"primary":1,` + c.want + `,"task":""}`
		if got := actions[len(actions)-1].report.text(); got != want {
			t.Errorf("at %s: got %s, want %s", c.now, got, want)
		}
	}
}

func TestADrainedReplicaDoesNotTakeOver(t *testing.T) {
	replica := &info{linkUp: true, follows: 2}
	checkRounds(t, []round{
		{"drained", state{linked: true, eligible: on}, observation{redis: replica, draining: true}, "mark synced; ineligible; <replica>"},
		{"without a primary", state{linked: true}, observation{redis: &info{}, draining: true}, "<waiting for a primary>"},
		{"resumed", state{linked: true}, observation{redis: replica}, "mark synced; eligible; <replica>"},
	})
}
