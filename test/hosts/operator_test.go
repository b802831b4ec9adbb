//go:build hosts

package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/trials"
)

const (
	// maxRounds ends a run whose rounds take no time, because the flag -run leaves them out.
	maxRounds = 1000
	// maxRepeats is how often the operator follows the advice to repeat a command, once the fault is over.
	maxRepeats = 3
)

// operator is what the rounds of TestRandomOperator share.
type operator struct {
	guestbook versionedSite // gets the commands
	// neighbor has the same writer, and gets no commands. So a fault can wait for it, whatever the commands do.
	neighbor *site
	writes   *writeLog
	volumes  []string // the Docker volumes for the guestbook's pictures before the first round
	// hasLostRestore is true once a restore has failed, or has lost an attempt.
	hasLostRestore bool
	outcomes       map[string]int // counts the successes and the failures of each command
}

// round is two commands and one fault, which overlap.
type round struct {
	*trial
	*operator
	fault   fault
	actions []*action
	machine *Machine // which a command drains or reboots
	version string   // that the guestbook had before the round
	forks   []forkContents
}

// TestRandomOperator begins rounds for FAULTS_DURATION. The seed in FAULTS_SEED decides their commands, their faults,
// and the moments of both. After each round:
//
//   - Each confirmed row and file exists, unless a command has said beforehand that it drops the writes of that time.
//   - A command that has reported success has done its work.
//   - The site serves again. The operator repeats a command only if a message says so.
//   - No hold, job, drain, fork, spare database or spare volume remains.
func TestRandomOperator(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("FAULTS_DURATION"), "5m"))
	must.NoError(t, err)
	l := Start(t, Ready)
	seed := trials.Seed(l.t)
	t.Logf("to repeat this run: make test-operator SEED=%d", seed)
	o := startOperator(l)
	began := time.Now()
	for number := uint64(1); number <= maxRounds && time.Since(began) < duration; number++ {
		r := o.plan(rand.New(rand.NewPCG(seed, number)))
		name := fmt.Sprintf("%d %s and %s with %s", number, r.actions[0].name, r.actions[1].name, r.fault.name)
		if !subtest(l, name, r.play) {
			t.Fatalf("to repeat this run: make test-operator SEED=%d", seed)
		}
	}
	t.Logf("seed %d: %v", seed, o.outcomes)
	backUpGuestbook(l)
}

// startOperator deploys the sites. The guestbook gets a checkpoint and a backup, so that each command can succeed.
func startOperator(l *Lab) *operator {
	l.Init()
	setUpBucket(l, s3.Serve(l.t, l.Listen()), filepath.Join(l.dir, "waypoint.recovery"))
	o := &operator{
		guestbook: deployVersionedGuestbook(l),
		neighbor:  deployNotes(l, "notes", "", ""),
		writes:    &writeLog{},
		outcomes:  map[string]int{},
	}
	o.neighbor.pause = time.Second
	o.guestbook.pause = 2 * time.Second
	backUpGuestbook(l)
	upIn(l, "guestbook", o.guestbook.good())
	o.volumes = volumesOfPictures(l)
	return o
}

// backUpGuestbook waits until a backup succeeds. A database that is new or has a new primary needs its own one first.
func backUpGuestbook(l *Lab) {
	l.t.Helper()
	l.Until(revertLimit, func() error { return l.wantOutput(``, "backup", "now", "-project=guestbook") })
}

// plan draws a round. No draw depends on what earlier rounds have done.
func (o *operator) plan(random *rand.Rand) *round {
	r := &round{trial: &trial{random: random, sites: []*site{o.neighbor}}, operator: o}
	commands := operatorCommands()
	faults := append(volumeFaults(), plainFaults()...)
	for i := range 2 {
		c := commands[random.IntN(len(commands))]
		if c.takesMachine {
			// Only one machine is drained at a time, and the other faults need to know where the neighbor runs.
			commands = slices.DeleteFunc(commands, func(c operatorCommand) bool { return c.takesMachine })
			faults = plainFaults()
		}
		delay := time.Duration(random.Int64N(int64(15 * time.Second)))
		r.actions = append(r.actions, &action{operatorCommand: c, round: r, slot: i, delay: delay})
	}
	r.fault = faults[random.IntN(len(faults))]
	return r
}

// plainFaults returns the faults of updates. They spare the machine that a command drains or reboots.
func plainFaults() []fault {
	names := map[string]string{"leader": "server killed", "runner": "runner killed", "writer": "short power cut"}
	var faults []fault
	for _, f := range updateFaults() {
		if names[f.name] == "" {
			continue
		}
		inject := func(r *trial) {
			f.inject(r.Lab, r.victim.Name)
			r.pauseUpTo(30 * time.Second)
		}
		faults = append(faults, fault{names[f.name], inject})
	}
	return faults
}

func (r *round) play(l *Lab) {
	r.Lab = l
	r.aimAt(r.guestbook.project)
	r.machine, r.victim = r.copy, r.writer
	isMachineTaken := r.actions[0].takesMachine || r.actions[1].takesMachine
	if r.random.IntN(2) == 0 && isMachineTaken {
		r.machine, r.victim = r.writer, r.copy
	}
	r.version = versionOfGuestbook(l)
	verifyNeighbor := visitAll(l, r.neighbor)
	stopVisits := r.guestbook.Start(l.t.Context(), r.guestbook.pause, Addr("a"), Addr("b"), Addr("c"))
	l.t.Cleanup(stopVisits)
	awaitWrites(l, r.guestbook.site)

	var running sync.WaitGroup
	l.t.Cleanup(running.Wait)
	var busyFor time.Duration
	for _, a := range r.actions {
		a.prepare(a)
		busyFor = max(busyFor, a.delay+a.lasts)
	}
	for _, a := range r.actions {
		running.Go(func() {
			if harness.Pause(l.t.Context(), a.delay) == nil {
				a.run()
			}
		})
	}
	r.pauseUpTo(busyFor)
	r.logf("fault %q; the writer was %s, the copy %s, and the victim %s", r.fault.name, r.writer.Name, r.copy.Name, r.victim.Name)
	r.fault.inject(r.trial)
	for _, m := range l.Machines {
		if !m.Running() {
			l.PowerOn(m.Name)
		}
	}
	r.logf("the fault is over")
	running.Wait()

	r.followAdvice()
	r.awaitRest()
	awaitWrites(l, r.guestbook.site)
	stopVisits()
	verifyNeighbor()
	r.checkWrites()
	r.checkVersion()
	for _, a := range r.actions {
		r.outcomes[a.outcome()]++
		if a.err == nil && a.check != nil {
			a.check()
		}
	}
	r.cleanUp()
}

func (r *round) logf(format string, args ...any) {
	r.t.Helper()
	r.t.Logf("%s: %s", time.Now().UTC().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// followAdvice takes the ways out that the messages name, and no others.
func (r *round) followAdvice() {
	r.awaitCluster("a", "b", "c")
	r.Until(revertLimit, func() error { return wantNoJob(r.Lab) })
	for _, a := range r.actions {
		for range maxRepeats {
			if a.err == nil || !a.isToBeRepeated() {
				break
			}
			r.Until(revertLimit, r.wantWholeDatabase)
			a.run()
		}
		if a.err != nil && a.isToBeRepeated() {
			r.t.Errorf("%s still fails after it was repeated %d times", a.name, maxRepeats)
		}
		wasInterrupted := a.hasFailed || strings.Contains(a.output, "starting attempt")
		r.hasLostRestore = r.hasLostRestore || (wasInterrupted && strings.Contains(a.name, "restore"))
		if a.finish != nil {
			a.finish()
		}
	}
}

// awaitRest waits until the guestbook has all of its members and copies, and nothing is held, drained or left over.
func (r *round) awaitRest() {
	r.Until(revertLimit, func() error {
		return errors.Join(wantNoJob(r.Lab), r.wantNoHold(), r.wantNoDrain(), r.wantWholeDatabase())
	})
	awaitVolumes(r.Lab, "", isWhole)
	r.Until(recovery, r.wantNoSpare)
}

func wantNoJob(l *Lab) error {
	var list jobpb.ListResponse
	err := askJSON(l, &list, "job", "list", "-project=guestbook", "-state=queued", "-state=running")
	for _, job := range list.GetJobs() {
		err = errors.Join(err, fmt.Errorf("job %s has not ended: %v", job.GetId(), job.GetSpec().GetOperation()))
	}
	return err
}

func (r *round) wantNoHold() error {
	var status deploymentpb.StatusResponse
	err := askJSON(r.Lab, &status, "status", "-project=guestbook", "-workspace=default")
	for _, app := range status.GetApps() {
		if app.GetHeldSince() != nil || !app.GetHealthy() {
			err = errors.Join(err, fmt.Errorf("the guestbook is held or unhealthy: %s", app.GetSummary()))
		}
	}
	return err
}

func (r *round) wantNoDrain() error {
	machines, err := machinesNow(r.Lab)
	for _, status := range machines {
		if m := status.GetMachine(); m.GetDrain() != nil {
			err = errors.Join(err, fmt.Errorf("%s has the drain %v", m.GetName(), m.GetDrain()))
		}
	}
	return err
}

func (r *round) wantWholeDatabase() error {
	return r.wantOutput(`^[+!] .* 3 of 3 members`, "database", "status", "-workspace=default", "db")
}

// wantNoSpare accepts only the databases that a restore or a rollback keeps for the user, and the files that a restore
// had fetched on a machine that it has lost. These expire by themselves.
func (r *round) wantNoSpare() error {
	databases, err := otherDatabases(r.Lab)
	isKept := regexp.MustCompile(`^db(-old\d*)+$`).MatchString
	spares := append(slices.DeleteFunc(databases, isKept), without(volumesOfPictures(r.Lab), r.volumes)...)
	if r.hasLostRestore {
		spares = without(spares, volumesOfPictures(r.Lab, "--filter=label=waypoint.expires"))
	}
	if len(spares) > 0 {
		return fmt.Errorf("these are left over: %q", spares)
	}
	return err
}

// otherDatabases returns the names of all databases but the guestbook's own.
func otherDatabases(l *Lab) (names []string, err error) {
	var list databasepb.ListDatabasesResponse
	err = askJSON(l, &list, "database", "status", "-project=guestbook")
	for _, status := range list.GetDatabases() {
		db := status.GetDatabase()
		switch workspace := db.GetApp().GetWorkspace(); {
		case workspace != "default":
			names = append(names, workspace+"/"+db.Name())
		case db.Name() != "db":
			names = append(names, db.Name())
		}
	}
	return names, err
}

// volumesOfPictures returns the Docker volumes, on any machine, that are named after the guestbook's volume.
func volumesOfPictures(l *Lab, filters ...string) (names []string) {
	list := "docker volume ls --quiet --filter=name=pictures " + strings.Join(filters, " ")
	for _, m := range l.Machines {
		names = append(names, strings.Fields(m.Run(list))...)
	}
	return names
}

// versionOfGuestbook returns the variable that each good version sets anew.
func versionOfGuestbook(l *Lab) (version string) {
	l.t.Helper()
	l.Until(recovery, func() (err error) {
		version, err = Output(l.Laptop("waypoint", "exec", "-app=web", "--", "sh", "-c", "echo $VERSION"))
		return err
	})
	return version
}

// checkVersion compares the version that serves with what the commands have reported.
func (r *round) checkVersion() {
	var allowed []string
	isReplaced := false
	for _, a := range r.actions {
		if a.returnsApps && len(a.rewinds) > 0 {
			return
		}
		if a.version != "" && !a.isReverted() {
			allowed = append(allowed, a.version)
			isReplaced = isReplaced || a.err == nil
		}
	}
	if !isReplaced {
		allowed = append(allowed, r.version)
	}
	if version := versionOfGuestbook(r.Lab); !slices.Contains(allowed, version) {
		r.t.Errorf("the guestbook has the version %q, want one of %q", version, allowed)
	}
}

// cleanUp destroys the former databases once there are several, because each has three members. One alone stays, so
// that later rounds can return to the checkpoints that need it.
func (r *round) cleanUp() {
	former, err := otherDatabases(r.Lab)
	must.NoError(r.t, err)
	if len(former) < 2 {
		return
	}
	for _, name := range former {
		r.Waypoint("database", "destroy", name, "-no-backup", "-confirm="+name)
	}
}
