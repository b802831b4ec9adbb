package copies

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/api/copiespb"
	"waypoint/fsm/state/handover"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// scrubbedStoreLimit gives a store room for the chunks that btrfs adds while it scrubs others.
const scrubbedStoreLimit = 768 << 20

func (m *machine) checkOften() {
	m.config.CheckInterval = 2 * time.Second
	m.config.Store.Limit = scrubbedStoreLimit
}

// startChecking returns a cluster that scrubs and compares every few seconds. Its volume has the writer a.
func startChecking(t *testing.T, confirmers ...string) *cluster {
	c := newCluster(t)
	c.volume.Options.Copies = uint32(1 + len(confirmers))
	for _, m := range c.machines {
		m.checkOften()
	}
	c.switchOn()
	c.awaitWriter("a", confirmers...)
	return c
}

// upload writes a file that cannot be compressed, and returns its content when all holders have it.
func (c *cluster) upload(name string) []byte {
	c.t.Helper()
	data := make([]byte, 64<<10)
	rand.Read(data)
	must.NoError(c.t, os.WriteFile(c.machine(c.state().GetWriter()).path(name), data, 0o600))
	marker := rand.Text()
	c.post(marker)
	c.await("the copies of "+name, func(v *copiespb.Volume) bool {
		lacks := func(h *copiespb.Holder) bool { return !c.machine(h.GetMachine()).has(marker, marker) }
		return !slices.ContainsFunc(v.GetHolders(), lacks)
	})
	return data
}

func (m *machine) flipBit(data []byte) { btrfstest.FlipBit(m.cluster.t, m.config.Store, data[:64]) }

// savedHealth has the times of a machine's next checks.
type savedHealth struct {
	ScrubAt time.Time `json:"scrub_at"`
	Volumes map[string]struct {
		CompareAt map[string]time.Time `json:"compare_at"`
	}
}

func (m *machine) savedHealth() (health savedHealth) {
	if data, err := os.ReadFile(m.config.HealthFile); err == nil {
		must.NoError(m.cluster.t, json.Unmarshal(data, &health))
	}
	return health
}

func integrityOf(v *copiespb.Volume, machine string) *copiespb.Integrity {
	return v.Holder(machine).GetHolding().GetIntegrity()
}

func (c *cluster) awaitDamage(machine, files string) {
	c.t.Helper()
	c.await("the damage on "+machine, func(v *copiespb.Volume) bool { return v.Damage(machine).DescribeFiles() == files })
}

func (c *cluster) awaitRepair(machine, files string) {
	c.t.Helper()
	c.await("the repair of "+machine, func(v *copiespb.Volume) bool {
		return v.Damage(machine) == nil && integrityOf(v, machine).GetRepaired().DescribeFiles() == files
	})
}

// moveWhenReady moves the volume as soon as the cluster agrees, and returns when the machine writes.
func (c *cluster) moveWhenReady(to string) {
	c.t.Helper()
	c.await("the move to "+to, func(v *copiespb.Volume) bool {
		c.do(func(w handover.World) { _ = w.Move([]*copiespb.Volume{c.volume}, to) })
		return v.GetWriter() == to && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
	})
}

func wantContent(t *testing.T, path string, want []byte) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("%s has other bytes than were written: %v", path, err)
	}
}

func TestAScrubFindsADamagedSnapshotAndItsCopyIsRebuilt(t *testing.T) {
	t.Parallel()
	c := startChecking(t, "b", "c")
	b := c.machine("b")
	old := c.upload("invoice")
	c.snapshot("BEFORE")
	present := c.upload("invoice")
	b.flipBit(old)
	c.awaitRepair("b", `"invoice" in a backup`)
	c.moveWhenReady("b")
	wantContent(t, b.path("invoice"), present)
	wantContent(t, b.path("")+".BEFORE/invoice", old)
}

func TestAWriterWhoseReadFailsHandsOverAndIsRebuilt(t *testing.T) {
	t.Parallel()
	c := start(t)
	b := c.machine("b")
	data := c.upload("invoice")
	b.flipBit(data)
	c.moveWhenReady("b")
	c.post("confirmed")
	if _, err := os.ReadFile(b.path("invoice")); err == nil {
		t.Fatal("the damaged file can be read")
	}
	c.awaitRepair("b", `"invoice"`)
	heir := c.machine(c.state().GetWriter())
	wantContent(t, heir.path("invoice"), data)
	wantContent(t, heir.path("confirmed"), []byte("confirmed"))
	c.await("the file on b", func(*copiespb.Volume) bool { return b.has("invoice", string(data)) })
	if b.service.Facts().GetProblem() == "" {
		t.Error("the errors of the store are not reported")
	}
}

func TestDamageOnAllMachinesDeletesNothing(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.volume.Options.Copies = 2
	a, b := c.machine("a"), c.machine("b")
	b.checkOften() // The writer does not know of its own damage when b asks for a rebuild.
	c.switchOn()
	c.awaitWriter("a", "b")
	old := c.upload("contract")
	c.snapshot("BEFORE")
	c.upload("contract")
	letter := c.upload("letter")
	a.flipBit(old)
	b.flipBit(letter)
	c.awaitDamage("a", `"contract" in a backup`)
	c.awaitDamage("b", `"letter"`)
	c.upload("later")
	c.awaitWriter("a", "b")
	wantContent(t, a.path("letter"), letter)
	if !b.has("contract", string(old)) {
		t.Fatal("the last good bytes of the snapshot are gone")
	}
}

func TestTheOnlyCopyReportsDamageUntilTheFileIsReplaced(t *testing.T) {
	t.Parallel()
	c := startChecking(t)
	a := c.machine("a")
	a.flipBit(c.upload("invoice"))
	c.awaitDamage("a", `"invoice"`)

	// Only the saved result can be reported now, because the next check is a minute away.
	a.off()
	c.do(func(handover.World) { c.volume.Holder("a").Holding = nil })
	a.config.CheckInterval = 0
	a.on()
	c.await("a report", func(v *copiespb.Volume) bool { return v.Holder("a").GetHolding().GetWriting() })
	if c.state().Damage("a") == nil {
		t.Fatal("a restart has made the machine forget its damage")
	}

	c.upload("invoice")
	a.off()
	a.config.CheckInterval = time.Second
	a.on()
	c.awaitDamage("a", "")
}

func TestAScrubGoesOnAfterARestart(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	b := c.machine("b")
	b.config.Store.Limit = scrubbedStoreLimit
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	b.flipBit(c.upload("invoice"))
	b.off()
	saved := `{"scrub_at": "2020-01-01T00:00:00Z", "scrubbed": {"device": 1, "offset": 1}}`
	must.NoError(t, os.WriteFile(b.config.HealthFile, []byte(saved), 0o600))
	b.on()
	c.awaitRepair("b", `"invoice"`)
	c.await("the next scrub to be a week away", func(*copiespb.Volume) bool {
		return time.Until(b.savedHealth().ScrubAt) > 6*24*time.Hour
	})
}

func TestACopyThatDiffersIsRebuiltAndKeepsWhatItHad(t *testing.T) {
	t.Parallel()
	c := startChecking(t, "b")
	a, b := c.machine("a"), c.machine("b")
	// Btrfs has no checksums for such a file, so here the copy has the last good bytes, and nothing can tell.
	must.NoError(t, os.Mkdir(a.path("db"), 0o700))
	must.NoError(t, exec.Command("chattr", "+C", a.path("db")).Run())
	data := c.upload("db/table")
	a.flipBit(data)
	c.awaitRepair("b", `"db/table"`)
	kept := integrityOf(c.state(), "b").GetDifferingPath()
	c.upload("db/table") // The user mends the file.
	c.upload("later")
	wantContent(t, filepath.Join(kept, "db/table"), data)
	if b.service.Facts().GetProblem() != "" {
		t.Error("the store of the copy is blamed")
	}
	must.NoError(t, exec.Command("btrfs", "subvolume", "delete", kept).Run())
	c.await("the end of the report", func(v *copiespb.Volume) bool { return integrityOf(v, "b").GetDifferingPath() == "" })
}

func TestChecksFindNothingInABusyVolume(t *testing.T) {
	t.Parallel()
	c := startChecking(t, "b", "c")
	a := c.machine("a")
	memory := c.mapFile("pages", 1<<20)
	dates := map[time.Time]bool{}
	c.await("two comparisons", func(*copiespb.Volume) bool {
		rand.Read(memory[len(dates)<<14:][:5000])
		c.post(rand.Text())
		if at := a.savedHealth().Volumes[volumeID].CompareAt["c"]; !at.IsZero() {
			dates[at.UTC()] = true
		}
		return len(dates) > 2
	})
	for _, m := range c.machines {
		if found := integrityOf(c.state(), m.name); found != nil || m.service.Facts().GetProblem() != "" {
			t.Errorf("%s reports %v and %v", m.name, found, m.service.Facts())
		}
	}
}

func TestADamagedCopyDoesNotConfirm(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.upload("invoice")
	// The copy goes on answering, but cannot take this report back.
	c.do(func(handover.World) {
		c.machine("b").isAway = true
		c.volume.Holder("b").Holding = &copiespb.Holding{Generation: 1, Integrity: &copiespb.Integrity{Damage: &copiespb.Damage{}}}
	})
	c.awaitWriter("a", "c")
	c.upload("later")
}

// Only kernels such as 6.1 of "make test-kernel" tear these writes.
func TestAMoveMakesTornDirectWritesReadable(t *testing.T) {
	t.Parallel()
	c := start(t)
	a := c.machine("a")
	data := make([]byte, 2<<20)
	rand.Read(data)
	btrfstest.Tear(t, a.path("disk"), data)
	_, err := os.ReadFile(a.path("disk"))
	if err != nil {
		c.awaitRepair("a", `"disk"`)
		if problem := a.service.Facts().GetProblem(); !strings.Contains(problem, "direct writes") {
			t.Errorf("the machine's problem is %q", problem)
		}
	}
	c.upload("later")
	btrfstest.WantTorn(t, c.machine(c.state().GetWriter()).path("disk"), data)
}
