//go:build hosts

package hosts

import (
	"bufio"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

// revertLimit is how long a site may stay held after a failure, with a takeover and the restore of a database.
const revertLimit = 6 * time.Minute

// updateFault is a failure during an update, on the machine that writes the sites' volumes and leads the cluster.
type updateFault struct {
	name       string
	hitsRunner bool // The update runs on that machine too.
	cutsPower  bool
	inject     func(*Lab, string)
}

func updateFaults() []updateFault {
	powerOff := func(l *Lab, machine string) { l.PowerOff(machine) }
	kill := func(unit string) func(*Lab, string) {
		return func(l *Lab, machine string) { l.Machine(machine).Run("systemctl kill --signal=KILL " + unit) }
	}
	return []updateFault{
		{name: "leader", inject: kill("waypoint-server")},
		{name: "runner", hitsRunner: true, inject: kill("waypoint-runner")},
		{name: "writer", cutsPower: true, inject: powerOff},
		{name: "all three", hitsRunner: true, cutsPower: true, inject: powerOff},
	}
}

// updateStep is the moment at which "up -atomic" prints a text.
type updateStep struct {
	name, text string
	isGood     bool // Only a version that works gets that far.
	// isBeforeBackup says that the other machines may lack the update's backup.
	isBeforeBackup bool
}

func updateSteps() []updateStep {
	return []updateStep{
		{name: "hold", text: "==> hold", isBeforeBackup: true},
		{name: "stop", text: "==> stop apps", isBeforeBackup: true},
		{name: "checkpoint", text: "==> take backup", isBeforeBackup: true},
		{name: "deploy", text: ": starting"},
		{name: "verify", text: "==> verify", isGood: true},
		{name: "commit", text: "==> commit", isGood: true},
		{name: "failure", text: "==> stop new versions"},
		{name: "return data", text: "==> return"},
		{name: "return releases", text: "==> return releases"},
	}
}

// TestUpdateFaults injects each fault at each step. Both sites are updated at once, and take turns in giving the moment.
func TestUpdateFaults(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	sites := []versionedSite{deployVersionedWordPress(l), deployVersionedGuestbook(l)}
	var all []namedStep
	for i, step := range updateSteps() {
		for j, fault := range updateFaults() {
			first, second := sites[(i+j)%2], sites[(i+j+1)%2]
			test := func(l *Lab) { interruptUpdates(l, step, fault, first, second) }
			all = append(all, namedStep{fault.name + " at " + step.name, test})
		}
	}
	runSteps(l, trials.Draw(t, 2, all))
}

// TestARevertEndsWithoutAMemberThatIsCutOff separates the containers of one machine from the others, while that
// machine stays in the cluster and in the swarm.
func TestARevertEndsWithoutAMemberThatIsCutOff(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	s := deployVersionedGuestbook(l)
	primary := l.machineWith("db", "primary")
	moveTo(l, s.project, primary)
	victim := l.Machine(l.machineWith("db", "replica"))
	visitAll(l, s.site)()
	update := watch(l, upCommand(l, s.project, s.harmful, "-atomic"), "==> stop new versions")
	select {
	case <-update.printed:
	case <-update.ended:
		t.Fatalf("the update has ended before its revert:\n%s", &update.output)
	}
	victim.Run(`nft 'add table inet cut; add chain inet cut in { type filter hook input priority 0; }; ` +
		`add rule inet cut in udp dport 4789 drop'`)
	update.wait(l, revertLimit)
	wantAll(t, update.output.String(), "the apps go on without it", "the update is reverted")
	must.NoError(t, s.write(t.Context(), newClient(l.Dial)))
	victim.Run("nft delete table inet cut")
	l.awaitMembers("db", "3 of 3 members")
	visitAll(l, s.site)()
}

func (s versionedSite) update(l *Lab) {
	defer s.setUnsavedKey(l)()
	verify := visitAll(l, s.site)
	wantAll(l.t, upIn(l, s.project, s.good(), "-atomic"), "commit")
	verify()
}

func (s versionedSite) countInRehearsal(l *Lab) {
	printed := upIn(l, s.project, s.good(), "-rehearse")
	counted := regexp.MustCompile(`Files and rows: no large loss among [1-9]\d* files? and [1-9]\d* rows?\.`)
	if !counted.MatchString(printed) {
		l.t.Error("the rehearsal must count all files and rows")
	}
}

func (s versionedSite) failRehearsal(l *Lab) {
	s.failures = nil
	verify := visitAll(l, s.site)
	harness.Prints(l.t, upCommand(l, s.project, s.harmful, "-rehearse"), 1, damageDone)
	verify()
	s.wantNoFailure(l)
	if list := l.Waypoint("workspace", "list", "-project="+s.project); strings.Contains(list, "rehearsal") {
		l.t.Error("the fork is left")
	}
}

func (s versionedSite) failAtomically(l *Lab) {
	defer s.setUnsavedKey(l)()
	verify := visitAll(l, s.site)
	harness.Prints(l.t, upCommand(l, s.project, s.harmful, "-atomic"), 1, damageDone)
	verify()
}

func (s versionedSite) failAndRollBack(l *Lab) {
	visitAll(l, s.site)()
	// The exit code depends on whether the version has answered before its crash.
	printed, _ := upCommand(l, s.project, s.harmful).CombinedOutput()
	l.t.Log(string(printed))
	l.Until(time.Minute, func() error {
		missing, err := s.app.Missing(l.t.Context(), newClient(l.Dial), []string{s.confirmed[0].name})
		if err == nil && len(missing) == 0 {
			return errors.New("the harmful version has done no harm")
		}
		return nil
	})
	l.Waypoint("rollback", "-data", "-project="+s.project, approve)
	visitAll(l, s.site)()
}

// interruptUpdates updates sites, and injects a fault when the first site reaches a step. The sites must come back
// without any command, and without the machine.
func interruptUpdates(l *Lab, step updateStep, fault updateFault, sites ...versionedSite) {
	victim := gatherOnOneMachine(l, sites)
	runner := victim
	if !fault.hitsRunner {
		runner = without([]string{"a", "b", "c"}, []string{victim})[0]
	}
	var visited []*site
	for _, s := range sites {
		visited = append(visited, s.site)
	}
	verify := visitAll(l, visited...)
	var updates []*watchedCommand
	var before []string
	for _, s := range sites {
		before = append(before, servingVersions(l, s.project))
	}
	// A Redis loses its unsaved keys with its machine. Only the first site is known to have its backup by then.
	if !fault.cutsPower || !step.isBeforeBackup {
		defer sites[0].setUnsavedKey(l)()
	}
	for _, s := range sites {
		files := s.harmful
		if step.isGood {
			files = s.good()
		}
		cmd := upCommand(l, s.project, files, "-atomic", "-host="+runner)
		updates = append(updates, watch(l, cmd, step.text))
	}
	select {
	case <-updates[0].printed:
	case <-updates[0].ended:
		l.t.Fatalf("the update has never printed %q:\n%s", step.text, &updates[0].output)
	}
	began := time.Now()
	fault.inject(l, victim)
	for i, s := range sites {
		updates[i].wait(l, revertLimit)
		_, err := s.Await(l.t.Context(), 1, time.Now(), revertLimit)
		must.NoError(l.t, err)
	}
	l.t.Logf("all sites confirm writes %s after the fault", time.Since(began).Round(time.Second))
	verify()
	for i, s := range sites {
		updates[i].wantTruth(l, step, servingVersions(l, s.project) != before[i])
	}
	if !l.Machine(victim).Running() {
		l.PowerOn(victim)
	}
}

// servingVersions returns the IDs of the deployments that serve in a project.
func servingVersions(l *Lab, project string) string {
	var status deploymentpb.StatusResponse
	l.Until(recovery, func() error { return askJSON(l, &status, "status", "-project="+project) })
	var ids []string
	for _, app := range status.GetApps() {
		ids = append(ids, app.GetDeployment().GetId())
	}
	return strings.Join(ids, " ")
}

// claimsRevert reports whether the output of an atomic update says that the update changes nothing.
func claimsRevert(output string) bool {
	return regexp.MustCompile(`the (update|restore|data rollback) is reverted|another job (reverts|has reverted) the update`).MatchString(output)
}

// wantTruth compares the exit code of an atomic update with the versions that serve afterward.
func (w *watchedCommand) wantTruth(l *Lab, step updateStep, hasChanged bool) {
	l.t.Helper()
	output := w.output.String()
	// A runner can be lost between the commit and the end of its job.
	mayBeCommitted := step.isGood && strings.Contains(output, "==> commit") && !claimsRevert(output)
	switch {
	case w.code != 0 && w.code != 1:
		l.t.Errorf("the update has the exit code %d", w.code)
	case w.code == 0 && !step.isGood:
		l.t.Error("the update to a version that crashes has succeeded")
	case w.code == 0 && !hasChanged:
		l.t.Error("the update has succeeded, but the earlier versions serve")
	case w.code == 1 && hasChanged && !mayBeCommitted:
		l.t.Error("the update has failed, but other versions serve than before")
	}
}

// gatherOnOneMachine waits until the cluster is whole. The machine with the primary of the guestbook's database then
// becomes the leader and the writer of all volumes. It returns that machine's name.
func gatherOnOneMachine(l *Lab, sites []versionedSite) string {
	l.awaitCluster("a", "b", "c")
	l.awaitMembers("db", "3 of 3 members")
	machine := l.machineWith("db", "primary")
	for _, s := range sites {
		moveTo(l, s.project, machine)
	}
	l.Until(time.Minute, func() error {
		machines, err := machinesNow(l)
		for _, status := range machines {
			if status.GetMachine().GetName() == machine && slices.Contains(status.GetRoles(), "leader") {
				return nil
			}
		}
		return errors.Join(err, l.wantOutput(``, "operator", "raft", "transfer-leader", machine))
	})
	return machine
}

// watchedCommand is a command that runs in the background.
type watchedCommand struct {
	printed chan struct{} // is closed when the command has printed the awaited text
	ended   chan struct{}
	// These are complete when the command has ended.
	output strings.Builder
	code   int
}

func watch(l *Lab, cmd *exec.Cmd, text string) *watchedCommand {
	w := &watchedCommand{printed: make(chan struct{}), ended: make(chan struct{})}
	output, err := cmd.StdoutPipe()
	must.NoError(l.t, err)
	cmd.Stderr = cmd.Stdout
	must.NoError(l.t, cmd.Start())
	go func() {
		defer close(w.ended)
		isPrinted := false
		for lines := bufio.NewScanner(output); lines.Scan(); {
			fmt.Fprintln(&w.output, lines.Text())
			if !isPrinted && strings.Contains(lines.Text(), text) {
				isPrinted = true
				close(w.printed)
			}
		}
		fmt.Fprintf(&w.output, "the command has ended with %v", cmd.Wait())
		w.code = cmd.ProcessState.ExitCode()
	}()
	return w
}

// wait waits for the end of the command, and logs its output.
func (w *watchedCommand) wait(l *Lab, limit time.Duration) {
	l.t.Helper()
	select {
	case <-w.ended:
		l.t.Log(w.output.String())
	case <-time.After(limit):
		l.t.Fatalf("the command still runs after %s", limit)
	}
}
