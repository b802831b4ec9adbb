package health

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"pgregory.net/rapid"

	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
)

// scene is a cluster whose first machine leads Raft. Its machines are named a, b and so on.
type scene struct {
	World
	work []Work
}

// newScene returns healthy machines.
func newScene(count int) *scene {
	s := &scene{World: World{Now: time.Unix(1e9, 0)}, work: make([]Work, count)}
	for i := range count {
		row := &machinepb.Machine{Name: nameOf(i), SpreadBootId: "boot", Facts: &machinepb.Facts{Observes: true}}
		seen := &linkpb.Observation{}
		for peer := range count {
			if peer != i {
				seen.Contacts = append(seen.Contacts, &linkpb.Contact{Machine: nameOf(peer)})
			}
		}
		work := func() Work { return s.work[i] }
		s.Machines = append(s.Machines, Machine{Row: row, Observation: seen, SinceLastFault: time.Hour, Leads: i == 0, Work: work})
	}
	return s
}

func nameOf(i int) string { return string(rune('a' + i)) }

// miss makes one machine find that another one has not answered for some seconds.
func (s *scene) miss(observer, peer int, seconds uint32, answer linkpb.Contact_Answer) {
	for _, c := range s.Machines[observer].Observation.GetContacts() {
		if c.GetMachine() == nameOf(peer) {
			c.Misses, c.Answer = seconds, answer
		}
	}
}

// cut breaks the link between two machines. The leader gets no observation through a broken link.
func (s *scene) cut(low, high int, seconds uint32) {
	s.miss(low, high, seconds, linkpb.Contact_ANSWER_UNSPECIFIED)
	s.miss(high, low, seconds, linkpb.Contact_ANSWER_UNSPECIFIED)
	if low == 0 {
		s.Machines[high].Silence = time.Duration(seconds) * time.Second
		s.Machines[high].Observation = nil
	}
}

// powerOff makes a machine other than the leader silent.
func (s *scene) powerOff(i int, seconds uint32) {
	for peer := range s.Machines {
		if peer != i {
			s.cut(min(i, peer), max(i, peer), seconds)
		}
	}
}

// drain lets the conditions take effect, with a drain of the impaired machine that has begun some time ago.
func (s *scene) drain(i int, ago time.Duration) {
	m := &s.Machines[i]
	m.Row.Impairment = Judge(s.World)[nameOf(i)].Impairment
	m.Row.Drain = &machinepb.Drain{
		Reason: machinepb.Drain_REASON_IMPAIRED, Phase: machinepb.Drain_PHASE_DRAINING, StartedAt: timestamppb.New(s.Now.Add(-ago)),
	}
	m.Evacuating = true
}

// summary has a word for each machine that is not healthy, such as "b:lost" or "c:CAUSE_LINK".
func (s *scene) summary() (words []string) {
	conditions := Judge(s.World)
	for _, name := range slices.Sorted(maps.Keys(conditions)) {
		v := conditions[name]
		if v.Impairment != nil {
			words = append(words, name+":"+v.Impairment.GetCause().String())
		}
		if v.Lost || v.CannotHandOver {
			words = append(words, name+":lost")
		} else if v.Silent {
			words = append(words, name+":down")
		}
	}
	return words
}

type judgment struct {
	name   string
	change func(*scene)
	want   []string
}

func checkJudgments(t *testing.T, cases []judgment) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			s := newScene(3)
			c.change(s)
			if got := s.summary(); !slices.Equal(got, c.want) {
				t.Errorf("the conditions are %q, want %q", got, c.want)
			}
		})
	}
}

func TestAMachineIsLostOnlyIfNobodyReachesIt(t *testing.T) {
	checkJudgments(t, []judgment{
		{"a pause of 2 s", func(s *scene) { s.powerOff(1, 2) }, nil},
		{"3 s of silence", func(s *scene) { s.powerOff(1, 3) }, []string{"b:down"}},
		{"4 s of silence", func(s *scene) { s.powerOff(1, 4) }, []string{"b:lost"}},
		{"a witness that has missed one probe", func(s *scene) {
			s.powerOff(1, 4)
			s.miss(2, 1, 1, linkpb.Contact_ANSWER_UNSPECIFIED)
		}, []string{"b:down"}},
		{"all machines have just booted", func(s *scene) {
			s.powerOff(1, 30)
			s.Machines[1].MayBeBooting = true
		}, []string{"b:down"}},
	})
}

func TestTheEndOfALinkThatCostsLeastIsImpaired(t *testing.T) {
	checkJudgments(t, []judgment{
		{"a link in doubt", func(s *scene) { s.cut(1, 2, 3) }, nil},
		{"not the one with a volume", func(s *scene) {
			s.cut(1, 2, 4)
			s.work[1].Volumes = 1
		}, []string{"c:CAUSE_LINK"}},
		{"not the leader of the swarm", func(s *scene) {
			s.cut(1, 2, 4)
			s.work[1].Unique, s.work[2].Volumes = 1, 9
			s.Machines[1].Observation.LeadsSwarm = true
		}, []string{"c:CAUSE_LINK"}},
		{"even that, if it is spare", func(s *scene) {
			s.cut(1, 2, 4)
			s.work[2].Unique = 1
			s.Machines[1].Observation.LeadsSwarm = true
		}, []string{"b:CAUSE_LINK"}},
		{"even that, if the other has data that cannot move", func(s *scene) {
			s.cut(1, 2, 4)
			s.work[2].IsBound = true
			s.Machines[1].Observation.LeadsSwarm = true
		}, []string{"b:CAUSE_LINK"}},
		{"the one that an admin has drained", func(s *scene) {
			s.cut(1, 2, 4)
			s.Machines[2].Evacuating = true
			s.Machines[2].Observation.LeadsSwarm = true
		}, []string{"c:CAUSE_LINK"}},
		{"not the leader of Raft, among equals", func(s *scene) { s.cut(0, 1, 4) }, []string{"b:CAUSE_LINK"}},
		{"the one whose other link fails a moment later", func(s *scene) {
			s.miss(2, 1, 4, linkpb.Contact_ANSWER_SMALL)
			s.miss(0, 1, 2, linkpb.Contact_ANSWER_SMALL)
			s.Machines[1].Observation.LeadsSwarm = true
		}, []string{"b:CAUSE_LARGE_PACKETS"}},
		{"none, if all are overloaded", func(s *scene) {
			s.miss(1, 2, 5, linkpb.Contact_ANSWER_SMALL)
			s.miss(0, 1, 2, linkpb.Contact_ANSWER_SMALL)
			s.miss(2, 0, 2, linkpb.Contact_ANSWER_SMALL)
		}, nil},
		{"none of release 0.6", func(s *scene) {
			s.cut(1, 2, 60)
			s.Machines[2].Row.Facts.Observes = false
		}, nil},
		{"none that returns in this moment", func(s *scene) {
			s.cut(1, 2, 60)
			s.Machines[2].Row.DownSince = timestamppb.New(s.Now.Add(-time.Minute))
		}, nil},
		{"none that has only just returned", func(s *scene) {
			s.cut(1, 2, 60)
			s.Machines[2].Row.RecoveredAt = timestamppb.New(s.Now.Add(-5 * time.Second))
		}, nil},
	})
}

func TestFaultsOfAMachineItself(t *testing.T) {
	refuse := func(s *scene) {
		s.miss(0, 1, 4, linkpb.Contact_ANSWER_REFUSED)
		s.miss(2, 1, 4, linkpb.Contact_ANSWER_REFUSED)
		s.Machines[1].Observation = nil
	}
	stopDocker := func(s *scene) { s.Machines[1].Observation.Docker = linkpb.Observation_DOCKER_STOPPED }
	drainFor := func(reason machinepb.Drain_Reason) func(*scene) {
		return func(s *scene) {
			stopDocker(s)
			s.Machines[1].Row.Drain = &machinepb.Drain{Reason: reason, Phase: machinepb.Drain_PHASE_DRAINED}
		}
	}

	checkJudgments(t, []judgment{
		{"no service", refuse, []string{"b:CAUSE_SERVICE"}},
		{"no service, once drained", func(s *scene) { refuse(s); s.drain(1, 0) }, []string{"b:CAUSE_SERVICE", "b:lost"}},
		{"no Docker, with time for the last rounds", func(s *scene) {
			stopDocker(s)
			s.work[1].Movable = 1
			s.drain(1, time.Second)
		}, []string{"b:CAUSE_DOCKER_STOPPED"}},
		{"no Docker, and the volumes are still there", func(s *scene) {
			stopDocker(s)
			s.work[1].Movable = 1
			s.drain(1, lastRoundTime)
		}, []string{"b:CAUSE_DOCKER_STOPPED", "b:lost"}},
		{"no Docker during maintenance", drainFor(machinepb.Drain_REASON_MANUAL), nil},
		{"no Docker during a reboot", drainFor(machinepb.Drain_REASON_REBOOT), nil},
		{"the swarm misses it", func(s *scene) {
			s.Machines[2].Observation.SwarmMisses = []string{"B.example.com"}
		}, []string{"b:CAUSE_SWARM"}},
		{"the swarm's leader was cut off a moment ago, and still misses the others", func(s *scene) {
			s.Machines[1].Observation.LeadsSwarm = true
			s.Machines[1].Row.Impairment = &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_LINK, Isolates: true}
			s.Machines[1].SinceLastFault = time.Second
			s.Machines[1].Observation.SwarmMisses = []string{"a", "c"}
		}, []string{"b:CAUSE_LINK"}},
		{"the swarm's leader is just back, and still misses the others", func(s *scene) {
			s.Machines[1].Row.RecoveredAt = timestamppb.New(s.Now.Add(-time.Second))
			s.Machines[1].Observation.SwarmMisses = []string{"a", "c"}
		}, nil},
	})
}

func TestWhatAppsNeed(t *testing.T) {
	lack := func(shortage linkpb.Observation_Shortage) func(*scene) {
		return func(s *scene) {
			s.Machines[1].Observation.Shortage = shortage
			s.Machines[1].Observation.Docker = linkpb.Observation_DOCKER_HANGS
		}
	}
	refuseNew := func(s *scene) {
		for _, peer := range []int{0, 2} {
			s.miss(1, peer, 4, linkpb.Contact_ANSWER_UNSPECIFIED)
		}
		for _, c := range s.Machines[1].Observation.GetContacts() {
			c.OnlyOldConnections = true
		}
	}
	egress := func(all ...linkpb.Observation_Egress) func(*scene) {
		return func(s *scene) {
			for i, found := range all {
				s.Machines[i].Observation.Egress = found
			}
		}
	}
	const works, fails = linkpb.Observation_EGRESS_WORKS, linkpb.Observation_EGRESS_FAILS

	checkJudgments(t, []judgment{
		{"memory", lack(linkpb.Observation_SHORTAGE_MEMORY), []string{"b:CAUSE_MEMORY"}},
		{"processes, without which no volume is handed over", func(s *scene) {
			lack(linkpb.Observation_SHORTAGE_PROCESSES)(s)
			s.drain(1, 0)
		}, []string{"b:CAUSE_PROCESSES", "b:lost"}},
		{"nothing while it boots", func(s *scene) {
			lack(linkpb.Observation_SHORTAGE_MEMORY)(s)
			s.Machines[1].Observation.Booting = true
		}, nil},
		{"new connections", refuseNew, []string{"b:CAUSE_CONNECTIONS"}},
		{"new connections, in the words of release 0.7", func(s *scene) {
			refuseNew(s)
			s.BeforeVersion10 = true
		}, []string{"b:CAUSE_LINK"}},
		{"a way out", egress(works, fails, works), []string{"b:CAUSE_EGRESS"}},
		{"no way out that another machine lacks too", egress(works, fails, fails), nil},
	})
}

func TestAMachineThatIsOffHasNoBrokenLinks(t *testing.T) {
	s := newScene(3)
	s.powerOff(1, 5)
	s.Machines[1].Silence = 2 * time.Second // It was the leader until then.
	if got := s.summary(); got != nil {
		t.Errorf("the conditions are %q, want none yet", got)
	}
}

func TestTheSwarmsLeaderIsIsolatedOnlyAfterItsChanceToStepDown(t *testing.T) {
	for _, c := range []struct {
		leads    bool
		drained  time.Duration
		isolates bool
	}{{true, time.Second, false}, {false, time.Second, true}, {true, stepDownTime, true}} {
		s := newScene(3)
		s.cut(1, 2, 4)
		s.work[2].IsBound = true
		s.Machines[1].Row.LeadsSwarm = true
		s.drain(1, c.drained)

		s.Machines[1].Row.LeadsSwarm = c.leads
		if got := Judge(s.World)["b"].Impairment.GetIsolates(); got != c.isolates {
			t.Errorf("%s after the drain, with leads = %t, isolates = %t, want %t", c.drained, c.leads, got, c.isolates)
		}
	}
}

// An overloaded machine answers late, in the mesh too, but its kernel takes all packets, and the leader hears from it.
func TestOverloadedMachinesAreNotImpaired(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newScene(rapid.IntRange(3, 5).Draw(t, "machines"))
		late := []linkpb.Contact_Answer{linkpb.Contact_ANSWER_SMALL, linkpb.Contact_ANSWER_HANGS}
		for i, m := range s.Machines {
			s.Machines[i].Silence = time.Duration(rapid.Int64Range(0, int64(downAfter)-1).Draw(t, "silence"))
			for _, c := range m.Observation.GetContacts() {
				if rapid.Bool().Draw(t, "is late") {
					c.Misses = rapid.Uint32Range(1, slowMisses-1).Draw(t, "misses")
					c.Answer = rapid.SampledFrom(late).Draw(t, "answer")
					c.Slow = c.GetAnswer() == linkpb.Contact_ANSWER_SMALL
				}
				inMesh := &linkpb.Contact{Machine: c.GetMachine(), InMesh: true, Misses: c.GetMisses()}
				m.Observation.Contacts = append(m.Observation.Contacts, inMesh)
			}
		}

		if got := s.summary(); got != nil {
			t.Fatalf("the conditions are %q, want none", got)
		}
	})
}

func TestAnImpairmentEndsAfterACalmAndTheReturnToTheSwarm(t *testing.T) {
	s := newScene(3)
	s.cut(1, 2, 4)
	s.drain(1, time.Minute)
	s.cut(1, 2, 0)
	want := func(words ...string) {
		t.Helper()
		if got := s.summary(); !slices.Equal(got, words) {
			t.Errorf("the conditions are %q, want %q", got, words)
		}
	}

	s.Machines[0].Observation.SwarmMisses = []string{"b"}
	s.Machines[1].SinceLastFault = holdTime - time.Second
	want("b:CAUSE_LINK")
	s.Machines[1].SinceLastFault = holdTime
	want("b:CAUSE_SWARM")
	s.Machines[0].Observation.SwarmMisses = nil
	want()
}

// TestEveryPatternOfLinks tries all patterns in each case, and draws the work of the machines and the swarm's leader.
func TestALossyLinkDoesNotBecomeAHungService(t *testing.T) {
	s := newScene(3)
	s.cut(1, 2, brokenMisses)
	s.work[2].Volumes = 1
	s.drain(1, time.Second)

	s.miss(0, 1, brokenMisses, linkpb.Contact_ANSWER_HANGS)
	s.Machines[1].Observation = nil
	for since, want := range map[time.Duration]string{time.Second: "b:CAUSE_LINK", holdTime: "b:CAUSE_SERVICE"} {
		s.Machines[1].SinceLastFault = since
		if got := s.summary(); !slices.Contains(got, want) {
			t.Errorf("%s after the link's last fault, the conditions are %q, want %s", since, got, want)
		}
	}
}

func TestThePeerOfAMachineThatLosesPacketsIsSpared(t *testing.T) {
	checkJudgments(t, []judgment{
		{"its other link is only slow so far", func(s *scene) {
			s.work[2].Volumes = 1
			s.cut(1, 2, brokenMisses)
			s.miss(0, 2, doubtfulMisses, linkpb.Contact_ANSWER_HANGS)
		}, []string{"c:CAUSE_LINK"}},
		{"its other link breaks after the peer's drain", func(s *scene) {
			s.work[2].Volumes = 1
			s.cut(1, 2, brokenMisses)
			s.drain(1, time.Second)
			s.Machines[1].SinceLastFault = 0
			s.miss(2, 0, brokenMisses, linkpb.Contact_ANSWER_UNSPECIFIED)
		}, []string{"c:CAUSE_LINK"}},
	})
}

func TestEveryPatternOfLinks(t *testing.T) {
	for _, count := range []int{3, 5} {
		var links [][2]int
		for high := range count {
			for low := range high {
				links = append(links, [2]int{low, high})
			}
		}

		t.Run(fmt.Sprint(count, " machines"), rapid.MakeCheck(func(t *rapid.T) {
			work := rapid.SliceOfN(rapid.Custom(drawWork), count, count).Draw(t, "work")
			swarmLeader := rapid.IntRange(0, count-1).Draw(t, "the swarm's leader")
			first := rapid.IntRange(0, 7).Draw(t, "the first pattern") // All eight are soon drawn.
			for pattern := first; pattern < 1<<len(links); pattern += 8 {
				s := newScene(count)
				copy(s.work, work)
				s.Machines[swarmLeader].Observation.LeadsSwarm = true

				var broken [][2]int
				for i, ends := range links {
					if pattern&(1<<i) != 0 {
						broken = append(broken, ends)
						s.cut(ends[0], ends[1], 10)
					}
				}
				checkPattern(t, s, broken)
			}
		}))
	}
}

func drawWork(t *rapid.T) Work {
	return Work{Volumes: rapid.IntRange(0, 2).Draw(t, "volumes"), IsBound: rapid.Bool().Draw(t, "bound")}
}

func checkPattern(t *rapid.T, s *scene, broken [][2]int) {
	conditions := Judge(s.World)
	isOut := func(i int) bool { return conditions[nameOf(i)].Lost || conditions[nameOf(i)].Impairment != nil }
	isBroken := func(a, b int) bool { return slices.Contains(broken, [2]int{min(a, b), max(a, b)}) }
	out, impaired := 0, 0
	hasCommonEnd := false
	for i := range s.Machines {
		condition := conditions[nameOf(i)]
		isReached := i == 0 || !isBroken(0, i)
		for witness, m := range s.Machines {
			isReached = isReached || (witness != i && m.Observation != nil && !isBroken(witness, i))
		}
		if condition.Lost == isReached {
			t.Fatalf("with the broken links %v, machine %d is reached: %t, and lost: %t", broken, i, isReached, condition.Lost)
		}

		if isOut(i) {
			out++
		}
		if condition.Impairment != nil {
			impaired++
		}
		avoids := func(ends [2]int) bool { return ends[0] != i && ends[1] != i }
		hasCommonEnd = hasCommonEnd || !slices.ContainsFunc(broken, avoids)
	}

	// The leader knows nothing of a link between two machines that it does not reach.
	isLeft := func(ends [2]int) bool {
		isKnown := s.Machines[ends[0]].Observation != nil || s.Machines[ends[1]].Observation != nil
		return isKnown && !isOut(ends[0]) && !isOut(ends[1])
	}
	leaderHasQuorum := 2*len(slices.DeleteFunc(slices.Clone(s.Machines), func(m Machine) bool { return m.Silence > 0 })) > len(s.Machines)
	switch {
	case impaired > 0 && 2*out >= len(s.Machines):
		t.Fatalf("with the broken links %v, %d machines are out, want a minority", broken, out)
	case impaired > 0 && slices.ContainsFunc(broken, isLeft):
		t.Fatalf("with the broken links %v, the others are no better than %q", broken, s.summary())
	case hasCommonEnd && leaderHasQuorum && out != min(len(broken), 1):
		t.Fatalf("with the broken links %v, the conditions are %q, want one machine for all of them", broken, s.summary())
	}

	// A condition that has been recorded stays.
	for _, m := range s.Machines {
		m.Row.Impairment = conditions[m.name()].Impairment
	}
	for name, again := range Judge(s.World) {
		if !proto.Equal(again.Impairment, conditions[name].Impairment) {
			t.Fatalf("with the broken links %v, %s has %v, and then %v", broken, name, conditions[name].Impairment, again.Impairment)
		}
	}
}
