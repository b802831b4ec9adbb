//go:build faults

package copies

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"waypoint/api/linkpb"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// The measurements in this file are "make bench-volume-rounds".

var bars = flag.Bool("bars", false, "fail if a figure misses its bar, and not only if a write fails")

var oldFormat = flag.Bool("old-format", false, "make the stores as release 0.4 does, with larger nodes")

var span = flag.Duration("span", 30*time.Second, "how long bytes are counted; waits are measured for a tenth of that")

// table is a file of rows in a volume of the writer a.
type table struct {
	cluster *cluster
	id      string
	file    *os.File
}

// startLarge is like start, with stores that are far from full, and that apply their logs as seldom as real ones.
func startLarge(t *testing.T) *cluster {
	c := newCluster(t)
	for _, m := range c.machines {
		m.config.Store.Limit = 8 << 30
		m.config.Store.ApplyInterval = 0
		if *oldFormat {
			btrfstest.FormatAsReleased(t, m.config.Store)
		}
	}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	return c
}

// newTable also gives the volume some other files, because deeper trees of metadata cost more in each commit.
func (c *cluster) newTable(id string, otherFiles int) table {
	dir := filepath.Join(c.machine("a").config.Links, id)
	for i := range otherFiles {
		must.NoError(c.t, os.WriteFile(filepath.Join(dir, strconv.Itoa(i)), noise(5000), 0o600))
	}
	file, err := os.Create(filepath.Join(dir, "rows"))
	must.NoError(c.t, err)
	c.t.Cleanup(func() { file.Close() })
	rows := table{c, id, file}
	must.NoError(c.t, rows.confirm())
	return rows
}

// insert appends a row of 100 bytes. It does not sync, so all writes to the disk are those of the rounds.
func (t table) insert() error {
	_, err := t.file.Write(noise(100))
	return err
}

func (t table) confirm() error {
	c := t.cluster
	_, err := c.machine("a").client(c.edge).Confirm(c.t.Context(), &linkpb.Ref{Id: t.id, Generation: 1, BootId: bootID})
	return err
}

// mountLog gives the log of the machine's store a device of its own, whose writes can be counted.
func (m *machine) mountLog() {
	t, dir := m.cluster.t, m.config.Store.File+".log"
	const script = `truncate -s 256M "$1"; mkfs.ext4 -q -b 4096 -E lazy_itable_init=0,lazy_journal_init=0 "$1"; mkdir "$0"; mount -o loop "$1" "$0"`
	must.NoError(t, exec.Command("sh", "-ec", script, dir, dir+".img").Run())
	t.Cleanup(func() { must.NoError(t, exec.Command("umount", "--lazy", dir).Run()) })
}

// written returns the KiB and the flushes that the machine's store has got, and its log if that has a device of its own.
func (m *machine) written() (kib, flushes float64) {
	kib, flushes = writtenTo(m.cluster.t, m.config.Store.Dir)
	if log := m.config.Store.File + ".log"; exec.Command("mountpoint", "--quiet", log).Run() == nil {
		moreKiB, moreFlushes := writtenTo(m.cluster.t, log)
		return kib + moreKiB, flushes + moreFlushes
	}
	return kib, flushes
}

func writtenTo(t *testing.T, mountPoint string) (kib, flushes float64) {
	device, err := exec.Command("findmnt", "--noheadings", "--output=SOURCE", mountPoint).Output()
	must.NoError(t, err)
	stat, err := os.ReadFile("/sys/block/" + filepath.Base(strings.TrimSpace(string(device))) + "/stat")
	must.NoError(t, err)
	const sectorsAt, flushesAt = 6, 15
	fields := strings.Fields(string(stat))
	var sectors float64
	_, err = fmt.Sscan(fields[sectorsAt]+" "+fields[flushesAt], &sectors, &flushes)
	must.NoError(t, err)
	return sectors / 2, flushes
}

// costOf repeats the writing of a row, and returns the KiB that all machines write for each.
func (c *cluster) costOf(what string, write func() error) (total float64) {
	var kibBefore, flushesBefore [3]float64
	for i, m := range c.machines {
		kibBefore[i], flushesBefore[i] = m.written()
	}
	var rows float64
	for began := time.Now(); time.Since(began) < *span; rows++ {
		must.NoError(c.t, write())
	}
	var parts []string
	for i, m := range c.machines {
		kib, flushes := m.written()
		kib, flushes = (kib-kibBefore[i])/rows, (flushes-flushesBefore[i])/rows
		total += kib
		parts = append(parts, fmt.Sprintf("%s %.0f KiB and %.1f flushes", m.name, kib, flushes))
	}
	c.t.Logf("%s: %.0f KiB for each of %.0f rows (%s)", what, total, rows, strings.Join(parts, ", "))
	return total
}

func TestCostOfARow(t *testing.T) {
	t.Run("in a small volume", func(t *testing.T) { testCostOfARow(t, 3, false) })
	t.Run("among 1000 files", func(t *testing.T) { testCostOfARow(t, 1000, *bars) })
}

func testCostOfARow(t *testing.T, otherFiles int, hasBars bool) {
	c := startLarge(t)
	for _, m := range c.machines {
		m.mountLog()
	}
	rows := c.newTable(volumeID, otherFiles)
	c.post("last")
	for _, m := range c.machines {
		wait.For(t, patience, "the files on "+m.name, func() bool { return m.has("last", "last") })
	}
	unconfirmed := func() error { return errors.Join(rows.insert(), task.Sleep(t.Context(), time.Second)) }
	if c.costOf("one a second that nobody waits for", unconfirmed) > 250 && hasBars {
		t.Error("the bar is 250 KiB")
	}
	if c.costOf("confirmed back to back", func() error { return errors.Join(rows.insert(), rows.confirm()) }) > 500 && hasBars {
		t.Error("the bar is 500 KiB")
	}
}

// medianWait lets one client for each table write rows back to back, and returns how long a confirmation takes.
func medianWait(t *testing.T, tables []table) time.Duration {
	waits := make([][]time.Duration, len(tables))
	var clients sync.WaitGroup
	for i, rows := range tables {
		clients.Go(func() {
			for began := time.Now(); time.Since(began) < *span/10; {
				sent := time.Now()
				if err := errors.Join(rows.insert(), rows.confirm()); err != nil {
					t.Error(err)
				}
				waits[i] = append(waits[i], time.Since(sent))
			}
		})
	}
	clients.Wait()
	return median(slices.Concat(waits...))
}

func median(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2].Round(100 * time.Microsecond)
}

func TestCostOfManyVolumes(t *testing.T) {
	c := startLarge(t)
	var tables []table
	for i := range 30 {
		id := fmt.Sprint("VOLUME", i)
		c.add(id, fmt.Sprint("project-", i))
		tables = append(tables, c.newTable(id, 30))
	}
	counts := []int{1, 10, 30}
	waits := map[int][]time.Duration{}
	for range 3 {
		for _, count := range counts {
			_, before := c.machine("a").written()
			began := cpuTime(t)
			waits[count] = append(waits[count], medianWait(t, tables[:count]))
			_, after := c.machine("a").written()
			t.Logf("%d busy volumes: %.0f flushes on the writer, %v of CPU time", count, after-before, cpuTime(t)-began)
		}
	}
	for _, count := range counts {
		t.Logf("with %d busy volumes a write waits %v (the turns: %v)", count, median(waits[count]), waits[count])
	}
	if median(waits[30]) > 8*median(waits[1]) && *bars {
		t.Error("the bar for 30 volumes is 8 times the wait with one")
	}
}
