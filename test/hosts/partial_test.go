//go:build hosts

package hosts

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"waypoint/api/deploymentpb"
	"waypoint/api/machinepb"
	"waypoint/database"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/trials"
)

var (
	victims = flag.String("victims", "", `for TestPartialFaults: "volume", "other", "spare" or "all"; by default, each fault draws one`)
	backups = flag.Bool("backups", false, "for TestPartialFaults: make and test a backup during each fault")
	byHand  = flag.Bool("by-hand", false, "for TestPartialFaults: turn automatic drains off, and drain the victim with -force")
)

const (
	// These are how long after a fault all addresses in DNS must confirm writes again. The first is for a machine that
	// is off or frozen.
	lossBar   = 10 * time.Second
	outageBar = 15 * time.Second
	// calmTime is how long no request may have failed for an outage to count as over.
	calmTime = 7 * time.Second
	// shortestFault leaves a harmless fault the time to do harm, and longestFault ends one whose outage does not end.
	shortestFault = 20 * time.Second
	longestFault  = 70 * time.Second
)

// faultTrial is one fault, and what it has done.
type faultTrial struct {
	partialFault
	kind      string // of the victim
	leadsRaft bool

	roles      string
	outages    []time.Duration // by site
	failed     int
	lost       error
	deployment string
	backup     string
	problem    string
	recovery   time.Duration
}

// TestPartialFaults injects each fault into the same cluster, which has a site on a volume, one with a database, and one
// without data. The work stays where the cluster has put it. The seed in FAULTS_SEED decides whether the victim is the
// volume's writer, the spare or the other machine, and whether it leads Raft.
func TestPartialFaults(t *testing.T) {
	seed := trials.Seed(t)
	t.Logf("to repeat this run: make bench-faults SEED=%d", seed)
	l, sites := startForFaults(t)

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

// startForFaults caps the machines, so that one of them can run out of processes or memory.
func startForFaults(t *testing.T) (*Lab, []*site) {
	l := StartCapped(t, Ready, Caps{Memory: "3G", Tasks: 1500, Disk: "10G"})
	l.Init()
	l.Waypoint("machine", "settings", fmt.Sprint("-automatic-drains=", !*byHand))
	if *backups {
		setUpBucket(l, s3.Serve(t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	}

	awaitSpare(l)
	sites := deployThreeSites(l)
	if *backups {
		awaitJournals(l, sites[0]) // A first backup that a fault interrupts is repeated only after a minute.
	}
	return l, sites
}

// awaitSpare waits until the spare leads the swarm, and returns its name.
func awaitSpare(l *Lab) (spare string) {
	l.Until(recovery, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			if m := status.GetMachine(); m.GetSpare() && m.GetLeadsSwarm() {
				spare = m.GetName()
				return nil
			}
		}
		return errors.Join(err, errors.New("no spare leads the swarm"))
	})

	if leader := swarmLeader(l); leader != spare {
		l.t.Errorf("the swarm's leader is %s, want the spare %s", leader, spare)
	}
	return spare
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
	all := []string{"volume", "other", "spare"}
	for _, f := range partialFaults() {
		kinds := []string{cmp.Or(*victims, all[random.IntN(len(all))])}
		if *victims == "all" {
			kinds = all
		}
		for _, kind := range kinds {
			planned = append(planned, &faultTrial{partialFault: f, kind: kind, leadsRaft: random.IntN(len(all)) == 0})
		}
	}
	return planned
}

// aim chooses the victim, and the leader of Raft.
func (r *faultTrial) aim(l *Lab) *breakage {
	all := []string{"a", "b", "c"}
	spare, writer := awaitSpare(l), awaitVolumes(l, "notes", isWhole).GetWriter()
	victim := map[string]string{"volume": writer, "other": without(all, []string{spare, writer})[0], "spare": spare}[r.kind]

	// The worst link to lose is the one between the two leaders. Otherwise, Raft's leader sees both ends.
	others := without(all, []string{victim})
	if (others[1] == spare) == r.leadsRaft {
		slices.Reverse(others)
	}
	ofRaft := others[1]
	if r.leadsRaft {
		ofRaft = victim
	}
	l.Waypoint("operator", "raft", "transfer-leader", ofRaft)

	machines, err := machinesNow(l)
	must.NoError(l.t, err)
	holders := map[string][]string{
		"volume": {writer}, "primary": {l.machineWith("db", "primary")}, "stateless": machinesWith(machines, "stateless", ""),
		"Raft": {ofRaft}, "swarm": {spare},
	}
	maps.DeleteFunc(holders, func(_ string, names []string) bool { return !slices.Contains(names, victim) })
	r.roles = strings.Join(slices.Sorted(maps.Keys(holders)), ", ")
	return &breakage{Lab: l, victim: l.Machine(victim), peer: l.Machine(others[0]), third: l.Machine(others[1])}
}

func (r *faultTrial) run(l *Lab, sites []*site) {
	b := r.aim(l)
	before := awaitVolumes(l, "notes", isWhole)
	visitors, stop := startCrowd(l, sites, len(l.Machines))
	defer stop()
	awaitWrites(l, sites...)

	b.began = time.Now()
	l.t.Logf("%s: the victim is %s (%s), and its peer %s", b.began.Format("15:04:05.000"), b.victim.Name, r.roles, b.peer.Name)
	func() {
		defer r.inject(b)()
		r.watchFault(b, visitors, b.began)
		r.countVisits(l, visitors, sites, b.began)
		r.deploy(l)
		r.awaitProblem(b, b.began)
		if *backups {
			r.backUp(l, sites[0])
		}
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

	visitors.awaitCalm(b.Lab, began)
}

func (r *faultTrial) countVisits(l *Lab, visitors *crowd, sites []*site, began time.Time) {
	for _, s := range sites {
		outage, failed := visitors.outage(l, s, began)
		r.outages = append(r.outages, outage)
		r.failed += failed
	}
}

func (r *faultTrial) deploy(l *Lab) {
	began := time.Now()
	if err := deployStateless(l); err != nil {
		r.deployment = "failed"
		l.t.Errorf("a deployment during the fault: %v", err)
		return
	}
	r.deployment = fmt.Sprintf("%.0f s", time.Since(began).Seconds())
}

// backUp waits for the journal of a site, backs the site up, and restores it as the weekly test does.
func (r *faultTrial) backUp(l *Lab, s *site) {
	began := time.Now()
	awaitJournals(l, s)
	for _, command := range []string{"now", "test"} {
		if _, err := Output(l.Laptop("timeout", "120", "waypoint", "backup", command, "-project="+s.project)); err != nil {
			r.backup = "failed"
			l.t.Errorf("a backup during the fault: %v", err)
			return
		}
	}
	r.backup = fmt.Sprintf("%.0f s", time.Since(began).Seconds())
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
	l.awaitCluster(namesOfMachines(l)...)
	l.awaitMembers("db", fmt.Sprintf("%d of %[1]d members", min(len(l.Machines), database.MembersForTwo)))
	awaitVolumes(l, "notes", isWhole)
	awaitShares(l)
	awaitSpare(l)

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

func namesOfMachines(l *Lab) (names []string) {
	for _, m := range l.Machines {
		names = append(names, m.Name)
	}
	return names
}

func (r *faultTrial) check(l *Lab) {
	if r.lost != nil {
		l.t.Error(r.lost)
	}

	bar := outageBar
	if r.cause == isOff {
		bar = lossBar
	}
	if outage := slices.Max(r.outages); outage > longestFault-2*calmTime || (outage > bar && *bars) {
		l.t.Errorf("the outage has lasted %s, want at most %s", outage, bar)
	}
}

func formatTrials(all []*faultTrial) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "fault\tthe victim has\toutage: volume\tdatabase\tno data\tfailed\tlost\tdeployment\tbackup\tall well after\tthe status begins with")
	for _, r := range all {
		lost := "0"
		if r.lost != nil {
			lost = "SOME"
		}

		fmt.Fprintf(table, "%s\t%s\t", r.name, r.roles)
		for _, outage := range r.outages {
			fmt.Fprintf(table, "%.0f s\t", outage.Seconds())
		}
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%.0f s\t%.90s\n", r.failed, lost, r.deployment, r.backup, r.recovery.Seconds(), r.problem)
	}
	_ = table.Flush() // A builder does not fail.
	return text.String()
}
