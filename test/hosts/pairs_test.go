//go:build hosts

package hosts

import (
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

	"waypoint/api/copiespb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

var allPairFaults = flag.Bool("all-pair-faults", false, "for TestAnyTwoOfFiveFail: each fault for each pair, instead of a drawn one")

const (
	// These are how long after two failures all sites must confirm writes again. The second is for the swarm's leader.
	pairBar         = 20 * time.Second
	pairElectionBar = 35 * time.Second
	// secondFaultAfter is the longest time between two failures that follow each other. The first is then still being handled.
	secondFaultAfter = 12 * time.Second

	// slowdownBar is by how much a write may wait longer on five machines than on three.
	slowdownBar = 1.5

	volumeSites = 6
)

// pairFault is a way in which two machines fail. It returns when the second has, with the function that ends it.
type pairFault struct {
	name   string
	inject func(l *Lab, r *pairTrial) (end func())
}

func pairFaults() []pairFault {
	return []pairFault{
		{"off at once", func(l *Lab, r *pairTrial) func() {
			l.PowerOff(r.pair...)
			return func() { l.PowerOn(r.pair...) }
		}},
		{"off in turn", func(l *Lab, r *pairTrial) func() {
			l.PowerOff(r.pair[0])
			must.NoError(l.t, harness.Pause(l.t.Context(), r.delay))
			r.began = time.Now()
			l.PowerOff(r.pair[1])
			return func() { l.PowerOn(r.pair...) }
		}},
		{"cut off together", func(l *Lab, r *pairTrial) func() {
			// The name $others stands for the small side here. The laptop reaches both sides.
			b := &breakage{Lab: l, victim: l.Machine(r.pair[0]), peer: l.Machine(r.pair[0]), third: l.Machine(r.pair[1])}
			large := "{ " + strings.Join(addrsOf(without(namesOfMachines(l), r.pair)), ", ") + " }"
			return dropOnBridge("ip saddr $others ip daddr "+large, "ip saddr "+large+" ip daddr $others")(b)
		}},
	}
}

func addrsOf(names []string) (addrs []string) {
	for _, name := range names {
		addrs = append(addrs, Addr(name))
	}
	return addrs
}

// pairTrial is the fault of two machines, and what it has done.
type pairTrial struct {
	pairFault
	pair  []string
	delay time.Duration

	began      time.Time
	hasLeader  bool // of the swarm
	outages    []time.Duration
	lost       error
	deployment string
	recovery   time.Duration
}

// TestAnyTwoOfFiveFail lets a cluster of three grow under visitors. It then breaks each pair of machines in a way that
// the seed in FAULTS_SEED draws, and last leaves one machine off until its data is rebuilt.
func TestAnyTwoOfFiveFail(t *testing.T) {
	seed := trials.Seed(t)
	t.Logf("to repeat this run: make bench-five SEED=%d", seed)
	l, sites := startFive(t)

	var finished []*pairTrial
	defer func() { t.Log("\n" + formatPairTrials(finished)) }()
	for _, trial := range trials.Draw(t, 3, planPairs(seed, namesOfMachines(l))) {
		isWhole := true
		subtest(l, strings.Join(trial.pair, "+")+" "+trial.name, func(l *Lab) {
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

	subtest(l, "one stays off", func(l *Lab) { leaveOneOff(l, sites) })
}

// startFive returns five machines with two sites on PostgreSQL, which come first, and some on volumes. One of each kind
// is from before the growth.
func startFive(t *testing.T) (*Lab, []*site) {
	l := Start(t, Ready)
	l.Init()
	l.Deploy()
	sites := []*site{guestbookAt(l, "guestbook", l.URL), deployNotes(l, "notes", "", "")}

	awaitVolumes(l, "notes", isWhole)
	waitsOfThree := medianWaits(l, sites)

	visitors, stop := startCrowd(l, sites, 1)
	defer stop()
	began := time.Now()
	l.Add(Ready, "d", "e")
	l.Waypoint("machine", "settings", "-servers=5")
	l.Waypoint("machine", "add", "root@d", "root@e", approve)
	l.awaitMembers("db", "4 of 4 members")
	awaitVolumes(l, "notes", func(v *copiespb.Volume) bool { return v.GetAcks() == 2 })
	for _, s := range sites {
		if _, failed := visitors.outage(l, s, began); failed > 0 {
			t.Errorf("%d requests to %s have failed while the cluster has grown, want none", failed, s.project)
		}
	}
	stop()

	for i, wait := range medianWaits(l, sites) {
		slowdown := wait / waitsOfThree[i]
		t.Logf("a write to %s waits %.1f ms with three machines, and %.1f ms with five", sites[i].project, waitsOfThree[i], wait)
		if slowdown > slowdownBar && *bars {
			t.Errorf("that is %.2f times as long, want at most %.1f", slowdown, slowdownBar)
		}
	}

	printed := l.Waypoint("up", "-workspace=second")
	url := regexp.MustCompile(`https?://\S+\.` + regexp.QuoteMeta(Domain) + `(:\d+)?/`).FindString(printed)
	sites = slices.Insert(sites, 1, guestbookAt(l, "guestbook/second", url))
	for i := 1; i < volumeSites; i++ {
		sites = append(sites, deployNotes(l, fmt.Sprint("notes", i), "", ""))
	}
	return l, sites
}

// medianWaits returns for each site how many milliseconds a single visitor waits for the confirmation of a write.
func medianWaits(l *Lab, sites []*site) (medians []float64) {
	const writes = 300
	client := DialFunc(l.Dial).clientOf(Addr("a"))
	defer client.CloseIdleConnections()

	for _, s := range sites {
		var waits []float64
		for range writes {
			began := time.Now()
			must.NoError(l.t, s.write(l.t.Context(), client))
			waits = append(waits, float64(time.Since(began))/float64(time.Millisecond))
		}
		medians = append(medians, median(waits))
	}
	return medians
}

func guestbookAt(l *Lab, name, url string) *site {
	return &site{Ledger: NewLedger(guestbook(url), l.Dial), project: name, check: func(*Lab) error { return nil }}
}

func planPairs(seed uint64, names []string) (planned []*pairTrial) {
	random := rand.New(rand.NewPCG(seed, 0))
	for i, first := range names {
		for _, second := range names[i+1:] {
			faults := pairFaults()
			if !*allPairFaults {
				at := random.IntN(len(faults))
				faults = faults[at : at+1]
			}
			for _, f := range faults {
				delay := time.Duration(random.Int64N(int64(secondFaultAfter)))
				planned = append(planned, &pairTrial{pairFault: f, pair: []string{first, second}, delay: delay})
			}
		}
	}
	return planned
}

// awaitTolerance waits until the check says that so many machines can fail.
func awaitTolerance(l *Lab, failures uint32) {
	l.Until(2*recovery, func() error {
		var result machinepb.CheckResponse
		err := askJSON(l, &result, "machine", "check")
		if err == nil && result.GetToleratedFailures() != failures {
			err = fmt.Errorf("the check lets %d machines fail, want %d: %v", result.GetToleratedFailures(), failures, &result)
		}
		return err
	})
}

func (r *pairTrial) run(l *Lab, sites []*site) {
	awaitTolerance(l, 2)
	r.hasLeader = slices.Contains(r.pair, awaitSpare(l))
	visitors, stop := startCrowd(l, sites, 1)
	defer stop()
	awaitWrites(l, sites...)

	r.began = time.Now()
	l.t.Logf("%s: %v fail", r.began.Format("15:04:05.000"), r.pair)
	func() {
		defer r.inject(l, r)()
		visitors.awaitCalm(l, r.began)
		for _, s := range sites {
			outage, _ := visitors.outage(l, s, r.began)
			r.outages = append(r.outages, outage)
		}
		stop()

		deployed := time.Now()
		r.deployment = "failed"
		if err := deployStateless(l); err != nil {
			l.t.Errorf("a deployment during the fault: %v", err)
			return
		}
		r.deployment = fmt.Sprintf("%.0f s", time.Since(deployed).Seconds())
	}()

	mended := time.Now()
	awaitAllWell(l)
	r.recovery = time.Since(mended)
	for _, s := range sites {
		_, err := s.Verify(l.t.Context())
		r.lost = errors.Join(r.lost, err, s.check(l))
	}
}

func (r *pairTrial) check(l *Lab) {
	if r.lost != nil {
		l.t.Error(r.lost)
	}

	bar := pairBar
	if r.hasLeader {
		bar = pairElectionBar
	}
	if outage := slices.Max(r.outages); outage > longestFault-2*calmTime || (outage > bar && *bars) {
		l.t.Errorf("the outage has lasted %s, want at most %s", outage, bar)
	}
}

// leaveOneOff cuts the power of a machine with a primary. Its copies must be rebuilt, and go when it returns.
func leaveOneOff(l *Lab, sites []*site) {
	const limit = 15 * time.Minute
	awaitTolerance(l, 2)
	victim := l.machineWith("db", "primary")
	began := time.Now()
	l.PowerOff(victim)

	l.Until(recovery, func() error { return l.wantStatus(`rebuilds its copies and members`) })
	l.Until(limit, func() error {
		machines, err := machinesNow(l)
		if hosts := machinesWithMembers(machines); slices.Contains(hosts, victim) {
			return fmt.Errorf("%s still has members", victim)
		}
		return err
	})
	awaitVolumes(l, "", func(v *copiespb.Volume) bool { return v.GetAcks() == 2 && !slices.Contains(v.GetConfirmers(), victim) })
	awaitTolerance(l, 1)
	took := time.Since(began)
	l.t.Logf("all data has its copies again after %.0f s", took.Seconds())
	if took < state.RebuildAfter || took > limit {
		l.t.Errorf("the rebuild has ended after %s, want from %s to %s", took, state.RebuildAfter, limit)
	}

	l.PowerOn(victim)
	awaitAllWell(l)
	awaitTolerance(l, 2)
	l.Until(recovery, func() error {
		const listData = `docker volume ls --quiet --filter=label=waypoint.database`
		if left := l.Machine(victim).Run(listData); left != "" {
			return fmt.Errorf("%s still has the data of its former members: %s", victim, left)
		}
		return nil
	})
	for _, s := range sites {
		s.wantAll(l)
	}
}

// wantStatus returns an error unless the status matches a pattern, whichever lines it is broken into.
func (l *Lab) wantStatus(pattern string) error {
	printed, _ := l.Laptop("env", "--chdir=/", "waypoint", "status").CombinedOutput() // It fails for a problem.
	if !regexp.MustCompile(pattern).MatchString(strings.Join(strings.Fields(string(printed)), " ")) {
		return fmt.Errorf("the status should match %q:\n%s", pattern, printed)
	}
	return nil
}

// machinesWithMembers returns the machines that have a member of a database.
func machinesWithMembers(machines []*machinepb.Status) (names []string) {
	for _, status := range machines {
		if slices.ContainsFunc(status.GetWorkloads(), func(w *machinepb.Workload) bool { return w.GetKind() == "database" }) {
			names = append(names, status.GetMachine().GetName())
		}
	}
	return names
}

func formatPairTrials(all []*pairTrial) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "pair\tfault\thas the swarm's leader\toutage: databases\tvolumes\tlost\tdeployment\tall well after")
	for _, r := range all {
		databases, volumes := r.outages[:len(r.outages)-volumeSites], r.outages[len(r.outages)-volumeSites:]
		fmt.Fprintf(table, "%s\t%s\t%t\t%.0f s\t%.0f s\t%t\t%s\t%.0f s\n", strings.Join(r.pair, "+"), r.name, r.hasLeader,
			slices.Max(databases).Seconds(), slices.Max(volumes).Seconds(), r.lost != nil, r.deployment, r.recovery.Seconds())
	}
	_ = table.Flush() // A builder does not fail.
	return text.String()
}
