//go:build hosts

package hosts

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/trials"
)

// store is where a machine has mounted its store of volumes.
const store = "/var/lib/waypoint-volumes/store"

// trial is one fault in a cluster whose sites have the same writer, while visitors write through each machine.
type trial struct {
	*Lab
	random *rand.Rand
	sites  []*site
	before *copiespb.Volume // of the app on SQLite

	writer       *Machine
	copy, second *Machine
	victim       *Machine // of the faults that can hit any machine
}

type fault struct {
	name   string
	inject func(*trial)
}

func volumeFaults() []fault {
	return []fault{
		{"writer off", func(r *trial) { r.PowerOff(r.writer.Name); r.awaitTakeover() }},
		{"copy off", func(r *trial) { r.PowerOff(r.copy.Name); r.awaitWrites() }},
		{"both in turn", (*trial).bothInTurn},
		{"all off", func(r *trial) { r.PowerOff("a", "b", "c") }},
		{"writer cut off", func(r *trial) { r.cutOffWriter(true, true) }},
		{"writer cannot send", func(r *trial) { r.cutOffWriter(true, false) }},
		{"writer cannot receive", func(r *trial) { r.cutOffWriter(false, true) }},
		{"leader killed", (*trial).killLeaderInTakeover},
		{"sender interrupted", func(r *trial) { r.interruptRound(r.writer) }},
		{"receiver interrupted", func(r *trial) { r.interruptRound(r.copy) }},
		{"copy full", func(r *trial) { r.fillStore(r.copy) }},
		{"writer full", func(r *trial) { r.fillStore(r.writer) }},
		{"servers away", (*trial).stopServers},
	}
}

// TestVolumeFaults injects each fault once. The seed in FAULTS_SEED decides their order, their moments, and which copy
// they hit. A site never merges the files of two writers. So if two writers both confirm, writes are missing.
func TestVolumeFaults(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	testFaults(l)
}

func testFaults(l *Lab) {
	seed := trials.Seed(l.t)
	l.t.Logf("to repeat this run: FAULTS_SEED=%d make test-machines RUN=TestVolumeFaults", seed)
	sites := []*site{deployWordPress(l), deployNotes(l, "notes", "", "")}

	faults := volumeFaults()
	order := rand.New(rand.NewPCG(seed, 0)).Perm(len(faults))
	for _, i := range trials.Draw(l.t, 3, order) {
		passed := subtest(l, faults[i].name, func(l *Lab) {
			runTrial(&trial{Lab: l, random: rand.New(rand.NewPCG(seed, uint64(i+1))), sites: sites}, faults[i])
		})
		if !passed {
			return // The later faults would only find the same damage.
		}
	}
}

func runTrial(r *trial, f fault) {
	r.aimAt(r.sites[0].project)
	verify := visitAll(r.Lab, r.sites...)
	r.pauseUpTo(3 * time.Second)
	r.t.Logf("%s: the writer is %s, and the copy is %s", time.Now().Format("15:04:05.000"), r.writer.Name, r.copy.Name)
	f.inject(r)
	r.PowerOn("a", "b", "c")
	for _, s := range r.sites {
		awaitVolumes(r.Lab, s.project, isWhole)
	}
	verify()
}

// aimAt moves the app on SQLite to the writer of a project, and chooses the copy that a fault hits.
func (r *trial) aimAt(project string) {
	moveTo(r.Lab, "notes", awaitVolumes(r.Lab, project, isWhole).GetWriter())
	r.before = awaitVolumes(r.Lab, "notes", isWhole)
	copies, first := r.before.GetConfirmers(), r.random.IntN(2)
	r.writer, r.copy, r.second = r.Machine(r.before.GetWriter()), r.Machine(copies[first]), r.Machine(copies[1-first])
}

func (r *trial) pauseUpTo(limit time.Duration) {
	must.NoError(r.t, harness.Pause(r.t.Context(), time.Duration(r.random.Int64N(int64(limit)))))
}

func (r *trial) awaitWrites() {
	r.t.Helper()
	r.t.Logf("writes are confirmed again after %s", awaitWrites(r.Lab, r.sites...).Round(100*time.Millisecond))
}

// awaitTakeover waits until another machine than the writer confirms writes.
func (r *trial) awaitTakeover() {
	r.t.Helper()
	r.awaitWrites()
	for _, s := range r.sites {
		awaitVolumes(r.Lab, s.project, func(v *copiespb.Volume) bool { return v.GetWriter() != r.writer.Name })
	}
	awaitWrites(r.Lab, r.sites...)
}

// bothInTurn lets a copy miss writes, and takes the writer away before that copy has caught up.
func (r *trial) bothInTurn() {
	r.PowerOff(r.copy.Name)
	r.awaitWrites()
	r.pauseUpTo(10 * time.Second)
	r.PowerOff(r.writer.Name)
	r.PowerOn(r.copy.Name)
	r.awaitTakeover()
}

// drop makes a machine drop the packets that match a rule of nftables, until the function that it returns is called.
func drop(m *Machine, rule string) (undo func()) {
	m.Run(`nft 'add table ip lab; add chain ip lab in { type filter hook prerouting priority -400; }
		add rule ip lab in ` + rule + ` drop'`)
	return func() { m.Run("nft 'add table ip lab; delete table ip lab'") }
}

// cutOffWriter drops what the writer sends to the other machines, or what it receives from them. Visitors reach it.
func (r *trial) cutOffWriter(sending, receiving bool) {
	var undos []func()
	if receiving {
		undos = append(undos, drop(r.writer, fmt.Sprintf("ip saddr { %s, %s }", r.copy.Addr, r.second.Addr)))
	}
	if sending {
		undos = append(undos, drop(r.copy, "ip saddr "+r.writer.Addr), drop(r.second, "ip saddr "+r.writer.Addr))
	}
	// Only the old writer has this file. A writer that can still send would get a small file to its copies, but TCP
	// sends at most 4 MiB without an acknowledgment.
	mark := fmt.Sprint("/alone-in-", r.before.GetGeneration())
	r.writer.Run("cd " + copiespb.Path(r.before.GetId()) + " && head -c 8M /dev/urandom >unsent && mv unsent ." + mark)
	r.awaitTakeover()
	for _, undo := range undos {
		undo()
	}

	awaitVolumes(r.Lab, "notes", func(v *copiespb.Volume) bool {
		i := slices.IndexFunc(v.GetHolders(), func(h *copiespb.Holder) bool { return h.GetMachine() == r.writer.Name })
		return slices.ContainsFunc(v.GetHolders()[i].GetHolding().GetAsides(), func(aside *copiespb.Aside) bool {
			return r.writer.Command("test -e "+aside.GetPath()+mark).Run() == nil
		})
	})
	r.Waypoint("exec", "-project=notes", "-app=notes", "--", "test", "!", "-e", "/data"+mark)
}

// killLeaderInTakeover kills the leader's server once it has raised the generation. systemd starts it again.
func (r *trial) killLeaderInTakeover() {
	r.PowerOff(r.writer.Name)
	var leader string
	r.Until(time.Minute, func() error {
		machines, err := machinesNow(r.Lab)
		for _, status := range machines {
			if name := status.GetMachine().GetName(); slices.Contains(status.GetRoles(), "leader") && name != r.writer.Name {
				leader = name
				return nil
			}
		}
		return errors.Join(err, errors.New("the other machines have no leader"))
	})
	hasBegun := func(v *copiespb.Volume) bool { return v.GetGeneration() > r.before.GetGeneration() }
	v := awaitVolumes(r.Lab, "notes", hasBegun)
	r.Machine(leader).Run("systemctl kill --signal=KILL waypoint-server")
	r.t.Logf("the leader on %s was killed in %s", leader, v.GetPhase())
	r.awaitTakeover()
}

// interruptRound cuts the power of a machine while a large round travels over a slow link.
func (r *trial) interruptRound(victim *Machine) {
	const slow = "tcp dport 9707 limit rate over 4 mbytes/second"
	const startRound = `sent() { cat /sys/class/net/eth0/statistics/tx_bytes; }
		before=$(sent); head --bytes=24M /dev/urandom >/run/large; cp /run/large %s/large; rm /run/large
		for _ in {1..600}; do (($(sent) - before < 6 << 20)) || exit 0; sleep 0.05; done; exit 1`
	undos := map[*Machine]func(){r.copy: drop(r.copy, slow), r.second: drop(r.second, slow)}
	r.writer.Run(fmt.Sprintf(startRound, copiespb.Path(r.before.GetId())))
	r.PowerOff(victim.Name)
	delete(undos, victim)
	for _, undo := range undos {
		undo()
	}
	r.awaitWrites()
	r.Waypoint("exec", "-project=notes", "-app=notes", "--", "rm", "-f", "/data/large")
}

// leaveNoRoom makes a file that leaves a machine's disk too little room for its store to grow, and fills the store.
func leaveNoRoom(m *Machine, file string) {
	m.Run(`fallocate --length=$(($(df --output=avail / | tail -1) - 500 * 1024))KiB ` + file + `
		mkdir ` + store + `/filler && cd ` + store + `/filler
		for size in 64M 4M 256K 16K; do
			for i in {1..200}; do fallocate --length=$size $size-$i 2>/dev/null || break; done
		done`)
}

func (r *trial) fillStore(m *Machine) {
	leaveNoRoom(m, "/filler")
	r.Until(time.Minute, func() error {
		printed, _ := r.Laptop("waypoint", "status", "-project=notes").CombinedOutput() // It fails for this problem.
		if !strings.Contains(string(printed), "the volume storage on "+m.Name) {
			return fmt.Errorf("the status does not mention the full store:\n%s", printed)
		}
		return nil
	})
	if m != r.writer {
		r.awaitWrites()
	}
	must.NoError(r.t, harness.Pause(r.t.Context(), 15*time.Second))
	m.Run("rm -r /filler " + store + "/filler")
}

// stopServers takes away the quorum, and then all servers, which must end no app.
func (r *trial) stopServers() {
	var containers string
	for _, s := range r.sites {
		containers += "docker ps --quiet --filter=label=waypoint.app --filter=label=waypoint.project=" + s.project + " | sort\n"
	}
	running := r.writer.Run(containers)
	r.writer.Run("systemctl stop waypoint-server")
	r.second.Run("systemctl stop waypoint-server")
	r.awaitWrites()
	r.copy.Run("systemctl stop waypoint-server")
	must.NoError(r.t, harness.Pause(r.t.Context(), 20*time.Second)) // This is longer than a takeover waits.
	for _, m := range r.Machines {
		m.Run("systemctl start --no-block waypoint-server")
	}
	r.awaitWrites()
	if now := r.writer.Run(containers); now != running || now == "" {
		r.t.Errorf("the writer had the containers %q, and now has %q", running, now)
	}
}
