//go:build hosts

package hosts

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

var (
	victims = flag.String("victims", "", `for TestPartialFaults: "data", "raft", "swarm" or "all"; by default, each fault draws one`)
	byHand  = flag.Bool("by-hand", false, "for TestPartialFaults: turn automatic drains off, and drain the victim with -force")
)

const (
	// outageBar is how long after a fault all addresses in DNS must confirm writes again.
	outageBar = 20 * time.Second
	// calmTime is how long no request may have failed for an outage to count as over.
	calmTime = 7 * time.Second
	// shortestFault leaves a harmless fault the time to do harm, and longestFault ends one whose outage does not end.
	shortestFault = 20 * time.Second
	longestFault  = 70 * time.Second
)

// faultTrial is one fault, and what it has done.
type faultTrial struct {
	partialFault
	kind string // of the victim

	roles      string
	outages    []time.Duration // by site
	failed     int
	lost       error
	deployment string
	problem    string
	recovery   time.Duration
}

// TestPartialFaults injects each fault into the same cluster, which has a site on a volume, one with a database, and one
// without data. The victim writes the volume, and runs the only instance of the last site. The seed in FAULTS_SEED decides
// whether it also has the database's primary, leads Raft, or leads the swarm.
func TestPartialFaults(t *testing.T) {
	seed := trials.Seed(t)
	t.Logf("to repeat this run: make bench-faults SEED=%d", seed)
	l := Start(t, Ready)
	l.Init()
	l.Waypoint("machine", "settings", fmt.Sprint("-automatic-drains=", !*byHand))
	sites := deployThreeSites(l)

	var finished []*faultTrial
	defer func() { t.Log("\n" + formatTrials(finished)) }()
	for _, trial := range trials.Draw(t, 3, planTrials(seed)) {
		isWhole := true
		subtest(l, trial.name+" at "+trial.kind, func(l *Lab) {
			isWhole = false
			trial.run(l, sites)
			isWhole = true
			finished = append(finished, trial)
			trial.check(l)
		})
		if !isWhole {
			return // The later faults would only find the same damage.
		}
	}
}

func deployThreeSites(l *Lab) []*site {
	l.Deploy()
	must.NoError(l.t, deployStateless(l))
	hasNoFiles := func(*Lab) error { return nil }
	return []*site{
		deployNotes(l, "notes", "", ""),
		{Ledger: NewLedger(guestbook(l.URL), l.Dial), project: "guestbook", check: hasNoFiles},
		{Ledger: NewLedger(page(urlOf("stateless")), l.Dial), project: "stateless", check: hasNoFiles},
	}
}

func planTrials(seed uint64) (planned []*faultTrial) {
	random := rand.New(rand.NewPCG(seed, 0))
	all := []string{"data", "raft", "swarm"}
	for _, f := range partialFaults() {
		kinds := []string{cmp.Or(*victims, all[random.IntN(len(all))])}
		if *victims == "all" {
			kinds = all
		}
		for _, kind := range kinds {
			planned = append(planned, &faultTrial{partialFault: f, kind: kind})
		}
	}
	return planned
}

// aim chooses the victim, and moves the sites there.
func (r *faultTrial) aim(l *Lab) *breakage {
	primary, ofSwarm := l.machineWith("db", "primary"), swarmLeader(l)
	victim := primary
	if r.kind == "swarm" {
		victim = ofSwarm
	}

	// The worst link to lose is the one between the two leaders. Otherwise, Raft's leader sees both ends.
	others := without([]string{"a", "b", "c"}, []string{victim})
	if (others[1] == ofSwarm) == (r.kind == "raft") {
		slices.Reverse(others)
	}
	ofRaft := others[1]
	if r.kind == "raft" {
		ofRaft = victim
	}
	l.Waypoint("operator", "raft", "transfer-leader", ofRaft)
	moveTo(l, "notes", victim)
	moveStatelessApp(l, "stateless", "stateless", victim)

	roles := []string{"volume"}
	for _, role := range [][2]string{{primary, "database"}, {ofRaft, "Raft"}, {ofSwarm, "swarm"}} {
		if role[0] == victim {
			roles = append(roles, role[1])
		}
	}
	r.roles = strings.Join(roles, ", ")
	return &breakage{Lab: l, victim: l.Machine(victim), peer: l.Machine(others[0]), third: l.Machine(others[1])}
}

func (r *faultTrial) run(l *Lab, sites []*site) {
	b := r.aim(l)
	before := awaitVolumes(l, "notes", isWhole)
	visitors, stop := startCrowd(l, sites)
	defer stop()
	awaitWrites(l, sites...)

	began := time.Now()
	l.t.Logf("%s: the victim is %s (%s), and its peer %s", began.Format("15:04:05.000"), b.victim.Name, r.roles, b.peer.Name)
	func() {
		defer r.inject(b)()
		r.watchFault(b, visitors, began)
		r.countVisits(l, visitors, sites, began)
		r.deploy(l)
		r.awaitProblem(b, began)
	}()

	mended := time.Now()
	awaitAllWell(l)
	r.recovery = time.Since(mended)
	stop()
	for _, s := range sites {
		_, err := s.Verify(l.t.Context())
		r.lost = errors.Join(r.lost, err, s.check(l))
	}

	moves := awaitVolumes(l, "notes", isWhole).GetGeneration() - before.GetGeneration()
	if (r.cause == "" && moves > 0) || moves > 2 {
		l.t.Errorf("the volume has moved %d times", moves)
	}
}

// watchFault returns when the outage is over, or has lasted for too long.
func (r *faultTrial) watchFault(b *breakage, visitors *crowd, began time.Time) {
	if *byHand && r.cause != "" {
		must.NoError(b.t, harness.Pause(b.t.Context(), 4*time.Second))
		drain := b.Laptop("waypoint", "machine", "drain", "-force", b.victim.Name)
		must.NoError(b.t, drain.Start())
		b.t.Cleanup(func() { _ = drain.Wait() }) // It fails if the machine resumes first.
	}

	_ = harness.Until(b.t.Context(), longestFault, func() error { // The table shows an outage that has not ended.
		if time.Since(began) < shortestFault || visitors.calmFor(began) < calmTime {
			return errors.New("the outage may not be over")
		}
		return nil
	})
}

func (r *faultTrial) countVisits(l *Lab, visitors *crowd, sites []*site, began time.Time) {
	visitors.mu.Lock()
	defer visitors.mu.Unlock()
	for _, s := range sites {
		v := visitors.visits[s.project]
		end := v.lastBadAt
		for sent := range v.pending {
			if late := sent.Add(tolerable); late.After(end) && time.Now().After(late) {
				end = late
			}
		}

		r.outages = append(r.outages, max(end.Sub(began), 0))
		r.failed += v.failed
		l.t.Logf("%s: the outage has ended after %.1f s, with %.200s", s.project, max(end.Sub(began), 0).Seconds(), v.lastBad)
	}
}

func (r *faultTrial) deploy(l *Lab) {
	if r.name == containerdHangs {
		r.deployment = "not tried"
		return
	}

	began := time.Now()
	if err := deployStateless(l); err != nil {
		r.deployment = "failed"
		l.t.Errorf("a deployment during the fault: %v", err)
		return
	}
	r.deployment = fmt.Sprintf("%.0f s", time.Since(began).Seconds())
}

// awaitProblem notes the first problem of the status. It waits for the right one, because a fault that harms no visitor
// takes longer to show.
func (r *faultTrial) awaitProblem(b *breakage, began time.Time) {
	ends := slices.Sorted(slices.Values([]string{b.victim.Name, b.peer.Name}))
	pattern := strings.NewReplacer("VICTIM", b.victim.Name, "ENDS", strings.Join(ends, " and ")).Replace(r.cause)
	err := harness.Until(b.t.Context(), max(longestFault-time.Since(began), time.Second), func() error {
		printed, _ := b.Laptop("env", "--chdir=/", "waypoint", "status").CombinedOutput() // It fails for a problem.
		_, rest, _ := strings.Cut("\n"+string(printed), "\n! ")
		r.problem, _, _ = strings.Cut(rest, "\n")

		isSafe := strings.Contains(string(printed), "Any one machine can fail safely")
		if r.cause != "" && (isSafe || !regexp.MustCompile(pattern).MatchString(r.problem)) {
			return fmt.Errorf("the status should begin with %q:\n%s", pattern, printed)
		}
		b.t.Logf("the status:\n%s", printed)
		return nil
	})
	if err != nil {
		b.t.Error(err)
	}
}

// awaitAllWell waits until all machines have their work back, and the status has no problem left but the lack of backups.
// Only a machine's first automatic drain ends soon enough by itself, so it ends the others.
func awaitAllWell(l *Lab) {
	const settled = 20 * time.Second // The leader does not judge a machine that has only just returned.
	l.Until(2*recovery, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			m := status.GetMachine()
			isFirst := m.GetDrain().IsAutomatic() && m.GetRelapses() == 0
			if m.GetDrain().GetPhase() == machinepb.Drain_PHASE_DRAINED && m.GetImpairment() == nil && !isFirst {
				_, err = Output(l.Laptop("waypoint", "machine", "resume", m.GetName()))
			}

			isBack := m.GetDrain() == nil && m.GetImpairment() == nil && status.GetUp()
			if !isBack || time.Since(m.GetRecoveredAt().AsTime()) < settled {
				return errors.Join(err, fmt.Errorf("machine %s is not back: %v, %v", m.GetName(), m.GetDrain(), m.GetImpairment()))
			}
		}
		return err
	})
	l.awaitCluster("a", "b", "c")
	l.awaitMembers("db", "3 of 3 members")
	awaitVolumes(l, "notes", isWhole)
	awaitShares(l)

	l.Until(recovery, func() error {
		var status deploymentpb.StatusResponse
		printed, _ := l.Laptop("env", "--chdir=/", "waypoint", "status", "-json").Output() // It fails for a problem.
		if err := protojson.Unmarshal(printed, &status); err != nil {
			return err
		}
		for _, p := range status.GetProblems() {
			if p.GetSeverity() > deploymentpb.Problem_SEVERITY_WARNING && !strings.HasPrefix(p.GetTitle(), "Deployment of") {
				return fmt.Errorf("the status still has the problem %v", p)
			}
		}
		return nil
	})
}

func (r *faultTrial) check(l *Lab) {
	if r.lost != nil {
		l.t.Error(r.lost)
	}
	if outage := slices.Max(r.outages); outage > longestFault-2*calmTime || (outage > outageBar && *bars) {
		l.t.Errorf("the outage has lasted %s, want at most %s", outage, outageBar)
	}
}

func formatTrials(all []*faultTrial) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "fault\tthe victim has\toutage: volume\tdatabase\tno data\tfailed\tlost\tdeployment\tall well after\tthe status begins with")
	for _, r := range all {
		lost := "0"
		if r.lost != nil {
			lost = "SOME"
		}

		fmt.Fprintf(table, "%s\t%s\t", r.name, r.roles)
		for _, outage := range r.outages {
			fmt.Fprintf(table, "%.0f s\t", outage.Seconds())
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%.0f s\t%.90s\n", r.failed, lost, r.deployment, r.recovery.Seconds(), r.problem)
	}
	_ = table.Flush() // A builder does not fail.
	return text.String()
}
