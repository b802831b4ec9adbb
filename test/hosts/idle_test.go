//go:build hosts

package hosts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/version"
)

// printCosts prints a line for each program of a machine: its CPU time in ticks of 10 ms, and the bytes it has written.
const printCosts = `for unit in server machine runner; do
		pid=$(systemctl show --value --property=MainPID waypoint-$unit)
		echo $(awk '{ print $14 + $15 }' /proc/$pid/stat) $(awk '$1 == "write_bytes:" { print $2 }' /proc/$pid/io)
	done`

// printMemory prints the KiB that the three programs of a machine have in memory. A page that they share counts once.
const printMemory = `for unit in server machine runner; do
		cat /proc/$(systemctl show --value --property=MainPID waypoint-$unit)/smaps_rollup
	done | awk '$1 == "Pss:" { sum += $2 } END { print sum }'`

// cost is what the programs of all machines have used.
type cost struct{ ticks, written byProgram }

// byProgram has the figures of the servers, the machine services and the runners.
type byProgram [3]float64

func (p byProgram) sum() float64 { return p[0] + p[1] + p[2] }

func TestMemoryOfIdleMachines(t *testing.T) {
	l := Start(t, Ready)
	l.Init()
	deployNotes(l, "notes", "", "")
	must.NoError(t, harness.Pause(t.Context(), time.Minute))

	const mostMB = 200
	for _, m := range l.Machines {
		var kibibytes float64
		_, err := fmt.Sscan(m.Run(printMemory), &kibibytes)
		must.NoError(t, err)

		megabytes := kibibytes * 1024 / 1e6
		t.Logf("the programs on %s take %.0f MB", m.Name, megabytes)
		if megabytes > mostMB {
			t.Errorf("the programs on %s take %.0f MB, want at most %d", m.Name, megabytes, mostMB)
		}
	}
}

// TestIdleMachinesCostNoMoreThanWithThePreviousRelease measures the same cluster before and after its upgrade.
func TestIdleMachinesCostNoMoreThanWithThePreviousRelease(t *testing.T) {
	previous := version.Build().GetPrevious()
	l := Start(t, Ready)
	l.Use(Released(t, previous))
	l.Init()
	deployNotes(l, "notes", "", "")
	before := idleCost(l)
	upgradeFrom(l, previous)
	after := idleCost(l)

	t.Logf("in a minute, release %s: %+v, and this build: %+v", previous, before, after)
	const noise = 1.1
	cpu, writes := after.ticks.sum()/before.ticks.sum(), after.written.sum()/before.written.sum()
	if *bars && max(cpu, writes) > noise {
		t.Errorf("this build takes %.2f times the CPU and %.2f times the writes, want at most as much", cpu, writes)
	}
}

// idleCost returns the least that one of three minutes has cost. A deployment and an upgrade leave work for a while.
func idleCost(l *Lab) cost {
	var minutes []cost
	for range 3 {
		minutes = append(minutes, costOfAMinute(l))
	}
	l.t.Logf("the minutes have cost %+v", minutes)

	return cost{
		ticks:   slices.MinFunc(minutes, func(a, b cost) int { return cmp.Compare(a.ticks.sum(), b.ticks.sum()) }).ticks,
		written: slices.MinFunc(minutes, func(a, b cost) int { return cmp.Compare(a.written.sum(), b.written.sum()) }).written,
	}
}

func costOfAMinute(l *Lab) (used cost) {
	add := func(sign float64) {
		for _, m := range l.Machines {
			lines := strings.NewReader(m.Run(printCosts))
			for i := range used.ticks {
				var ticks, written float64
				_, err := fmt.Fscan(lines, &ticks, &written)
				must.NoError(l.t, err)
				used.ticks[i] += sign * ticks
				used.written[i] += sign * written
			}
		}
	}

	add(-1)
	must.NoError(l.t, harness.Pause(l.t.Context(), time.Minute))
	add(1)
	return used
}
