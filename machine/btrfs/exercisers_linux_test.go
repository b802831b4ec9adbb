//go:build faults

package btrfs_test

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"waypoint/internal/sendstream"
	"waypoint/internal/task"
	"waypoint/internal/wait"
	"waypoint/machine/btrfs"
	"waypoint/test/must"
)

// The tests in this file take rounds while the file system exercisers fsx and fsstress write to the volume.

var (
	exercising   = flag.Duration("exercising", time.Minute, "how long each test with fsx or fsstress begins new seeds")
	exerciseSeed = flag.Int("seed", 0, "the only seed of fsx and fsstress; it repeats their calls, but not the rounds")
)

func TestRoundsArriveUnderFsx(t *testing.T) {
	ways := map[string]string{
		"buffered": "-R -W",
		"mapped":   "",
		"direct":   "-Z -R -W -r 4096 -w 4096 -t 4096",
	}
	// Btrfs keeps the smallest files in its metadata, and the largest have many extents.
	sizes := []string{"-l 12288 -o 4096", "-l 262144", "-l 2097152 -o 262144"}
	eachSeed(t, 100, func(e *exercise) {
		// Seeds take turns among the ways, so that a failure names its way.
		way := slices.Sorted(maps.Keys(ways))[e.seed%len(ways)]
		e.t.Logf("fsx makes %s writes", way)
		for i := range 3 * len(sizes) {
			options := strings.Fields(fmt.Sprintf("-q -S %d %s %s", e.seed+i<<20, ways[way], sizes[i%len(sizes)]))
			e.start("fsx", append(options, "-P", e.t.TempDir(), fmt.Sprint("file-", i))...)
		}
	})
}

func TestRoundsArriveUnderFsstress(t *testing.T) {
	eachSeed(t, 25, func(e *exercise) {
		// A sync would write all file systems of the machine. More deletions keep the volume small enough to compare.
		const options = "-d . -p 2 -l 0 -n 1000000 -f sync=0 -f unlink=8 -f rmdir=3 -s %d"
		e.start("fsstress", strings.Fields(fmt.Sprintf(options, e.seed))...)
	})
}

// eachSeed takes a number of rounds in new stores for one seed after the other. The function start starts the programs.
func eachSeed(t *testing.T, rounds int, start func(*exercise)) {
	const fewestSeeds = 3 // one for each way of fsx
	// A slow machine, such as an emulated one, takes fewer rounds.
	const fewestRounds, seedTime = 5, 30 * time.Second
	first, began := cmp.Or(*exerciseSeed, 1+rand.IntN(1<<30)), time.Now()
	for seed := first; seed < first+fewestSeeds || time.Since(began) < *exercising; seed++ {
		hasPassed := t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			e := newExercise(t, seed)
			start(e)
			for began := time.Now(); e.rounds < fewestRounds || e.rounds < rounds && time.Since(began) < seedTime; {
				e.round()
			}
			t.Logf("%d rounds have arrived", e.rounds)
		})
		if !hasPassed || *exerciseSeed != 0 {
			return
		}
	}
}

// exercise is a volume to which exercisers write.
type exercise struct {
	*pair
	seed   int
	groups []int // the process groups of the programs

	parent     string // of the newest snapshot
	lastStream []byte
	replayed   string        // a directory outside of the stores, to which each stream is applied too
	logged     *btrfs.Volume // another copy, which appends small rounds to its log
}

func newExercise(t *testing.T, seed int) *exercise {
	writer, _ := growing(t)
	copied, _ := growing(t)
	return &exercise{
		pair: pairOf(t, writer, copied, "v"), seed: seed, replayed: t.TempDir(), logged: copied.Volume("logged"),
	}
}

// start runs a program in the live subvolume until the test ends.
func (e *exercise) start(name string, args ...string) {
	cache := cmp.Or(os.Getenv("WAYPOINT_TEST_CACHE"), "/var/cache/waypoint-test")
	var output bytes.Buffer
	program := exec.CommandContext(e.t.Context(), filepath.Join(cache, "exercisers", name), args...)
	program.Dir = e.path("")
	program.Stdout, program.Stderr = &output, &output
	program.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	program.Cancel = func() error { return syscall.Kill(-program.Process.Pid, syscall.SIGKILL) }
	if err := program.Start(); err != nil {
		e.t.Fatalf(`%v: run "test/exercisers/setup"`, err)
	}
	e.groups = append(e.groups, program.Process.Pid)
	var running task.WaitGroup
	running.Go(func() {
		err := program.Wait()
		if e.t.Context().Err() == nil {
			e.t.Errorf("%s %q has ended with %v: %s", name, args, err, &output)
		}
	})
	e.t.Cleanup(running.Wait)
}

func (e *exercise) signal(signal syscall.Signal) {
	for _, group := range e.groups {
		_ = syscall.Kill(-group, signal) // The end of a program fails the test elsewhere.
	}
}

// resume lets the programs write until pause is called. In most rounds they do so in short bursts: at full speed, fsx
// replaces its whole file between two snapshots, which would hide a block that a round has missed.
func (e *exercise) resume() (pause func()) {
	const burst = 100 * time.Microsecond
	gaps := []time.Duration{0, time.Millisecond, 4 * time.Millisecond, 16 * time.Millisecond}
	gap := gaps[rand.IntN(len(gaps))]
	ctx, cancel := context.WithCancel(e.t.Context())
	var pacer task.WaitGroup
	pacer.Go(func() {
		for ctx.Err() == nil {
			e.signal(syscall.SIGCONT)
			if gap == 0 {
				<-ctx.Done()
			}
			_ = task.Sleep(ctx, burst)
			e.signal(syscall.SIGSTOP)
			_ = task.Sleep(ctx, gap)
		}
	})
	return func() {
		cancel()
		pacer.Wait()
	}
}

// round takes and sends a snapshot while the programs write. They pause for the rest, or else each round would be larger
// than the one before it.
func (e *exercise) round() {
	pause := e.resume()
	defer pause()
	wait.For(e.t, time.Minute, "a write", func() bool {
		if e.last == "" {
			return true
		}
		changed, err := e.writer.Changed(e.generation, e.last)
		must.NoError(e.t, err)
		return changed
	})
	e.parent = e.snapshot()
	e.lastStream = nil
	defer e.keepAfterFailure()
	e.lastStream = e.stream(e.parent)
	pause()

	must.NoError(e.t, e.copy.Receive(e.t.Context(), e.last, bytes.NewReader(e.lastStream)))
	wantSame(e.t, e.writer.SnapshotPath(e.last), e.copy.SnapshotPath(e.last))
	// Unlike the comparison above, the digests come from the disks.
	if !maps.Equal(e.digests(e.writer), e.digests(e.copy)) {
		e.t.Fatal("the digests of the copy differ")
	}
	options := sendstream.Options{TempDir: e.t.TempDir()}
	must.NoError(e.t, sendstream.Apply(e.replayed, bytes.NewReader(e.lastStream), options))
	wantSame(e.t, e.writer.SnapshotPath(e.last), e.replayed)
	e.appendToLog()
	if e.parent != "" {
		must.NoError(e.t, e.writer.Delete(e.parent))
		must.NoError(e.t, e.copy.Delete(e.parent))
	}
}

// appendToLog passes the newest stream to the copy with a log, and compares that copy after every fifth round.
func (e *exercise) appendToLog() {
	must.NoError(e.t, e.logged.Append(e.t.Context(), e.last, "", bytes.NewReader(e.lastStream)))
	if e.parent != "" {
		must.NoError(e.t, e.logged.Delete(e.parent))
	}
	if e.rounds%5 == 0 {
		must.NoError(e.t, e.logged.ApplyLog())
		wantSame(e.t, e.writer.SnapshotPath(e.last), e.logged.SnapshotPath(e.last))
	}
}

// digests returns the digests of a volume's newest snapshot, by path.
func (e *exercise) digests(v *btrfs.Volume) map[string]string {
	pin, err := v.Pin(v.SnapshotPath(e.last))
	must.NoError(e.t, err)
	defer pin.Close()
	all := map[string]string{}
	must.NoError(e.t, pin.Digests(e.t.Context(), func(path string, digest []byte) error {
		all[path] = string(digest)
		return nil
	}))
	return all
}

// keepAfterFailure saves what is needed to find out why a round has failed.
func (e *exercise) keepAfterFailure() {
	if !e.t.Failed() {
		return
	}
	dir, err := os.MkdirTemp("", "waypoint-mismatch-")
	must.NoError(e.t, err)
	e.t.Logf("round %d with -seed=%d has failed: its snapshots and its stream are in %s", e.rounds, e.seed, dir)
	must.NoError(e.t, os.WriteFile(filepath.Join(dir, "stream"), e.lastStream, 0o600))
	trees := map[string]string{
		"writer": e.writer.SnapshotPath(e.last), "copy": e.copy.SnapshotPath(e.last), "replayed": e.replayed,
	}
	if _, err := os.Stat(e.logged.SnapshotPath(e.last)); err == nil {
		trees["logged"] = e.logged.SnapshotPath(e.last)
	}
	if e.parent != "" {
		trees["parent"] = e.writer.SnapshotPath(e.parent)
	}
	for name, tree := range trees {
		if output, err := exec.Command("cp", "--archive", tree, filepath.Join(dir, name)).CombinedOutput(); err != nil {
			e.t.Logf("the tree %q is not kept whole: %s", name, output)
		}
	}
}
