//go:build faults

package btrfs_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"waypoint/internal/task"
	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

var (
	mostFiles = flag.Int("files", 100_000, "the files of the largest volume")
	largeFile = flag.Int("large", 3, "the size of the large file, in GiB")
	oldFormat = flag.Bool("old-format", false, "make the stores as release 0.4 does, with larger nodes")
)

// growing returns a running store that grows as that of a machine does.
func growing(t *testing.T) (*btrfs.Store, btrfs.Config) {
	cfg := btrfstest.New(t)
	if *oldFormat {
		btrfstest.FormatAsReleased(t, cfg)
	}
	cfg.Limit = 0
	store := open(t, cfg)
	run(t, store)
	return store, cfg
}

// counter counts the bytes that are written to it.
type counter int

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// timedRound does what the writer and a copy do in a round, and returns how long an answer would wait for it.
func (p *pair) timedRound() time.Duration {
	p.t.Helper()
	start := time.Now()
	if p.last != "" {
		p.wantChanged(true, "a write")
	}
	parent := p.snapshot()
	var sent counter
	r, w := io.Pipe()
	must.NoError(p.t, task.Run(p.t.Context(),
		func(ctx context.Context) error {
			defer w.Close()
			return p.writer.Send(ctx, p.last, parent, io.MultiWriter(w, &sent))
		},
		func(ctx context.Context) error {
			err := p.copy.Receive(ctx, p.last, r)
			r.CloseWithError(err)
			return err
		},
	))
	took := time.Since(start)
	p.sent = int(sent)
	if parent != "" {
		must.NoError(p.t, errors.Join(p.writer.Delete(parent), p.copy.Delete(parent)))
	}
	return took
}

func median(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2].Round(100 * time.Microsecond)
}

// uploads returns the median time of rounds with one new file each.
func (p *pair) uploads() time.Duration {
	var times []time.Duration
	for range 31 {
		p.write(fmt.Sprintf("uploads/%d", p.rounds), noise(300*kib))
		times = append(times, p.timedRound())
	}
	return median(times)
}

func TestARoundFollowsTheChangeNotTheVolume(t *testing.T) {
	writer, _ := growing(t)
	copy, _ := growing(t)
	p := pairOf(t, writer, copy, "v")
	var files int
	var times []time.Duration
	for _, want := range []int{*mostFiles / 100, *mostFiles / 10, *mostFiles} {
		for ; files < want; files++ {
			p.write(fmt.Sprintf("tree/%d/%d", files/1000, files), noise(200))
		}
		first := p.timedRound()
		times = append(times, p.uploads())
		t.Logf("%d files: copied in %v; then a round with one upload takes %v",
			files, first.Round(time.Millisecond), times[len(times)-1])
	}
	p.shell(`mv tree renamed`)
	times = append(times, p.timedRound())
	t.Logf("a round that renames all of them takes %v", times[3].Round(time.Millisecond))
	// A snapshot updates more references in a larger tree. For 100 times the files, it takes up to four times as long.
	if times[2] > 5*times[0] || times[3] > 10*times[0] {
		t.Error("the time of a round depends on the number of files")
	}
	wantSame(t, p.path(""), p.copy.SnapshotPath(p.last))
}

func TestALargeFileDoesNotHoldUpOtherVolumes(t *testing.T) {
	writer, cfg := growing(t)
	copy, _ := growing(t)
	large, small := pairOf(t, writer, copy, "large"), pairOf(t, writer, copy, "small")
	small.timedRound()
	t.Logf("alone, a round of the small volume takes %v", small.uploads())

	// The image must grow as quickly as this writes.
	file, piece, start := large.open("file", 0), noise(mib), time.Now()
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < *largeFile<<10 && err == nil; i++ {
			_, err = file.Write(piece)
		}
		t.Logf("%d GiB were written in %v", *largeFile, time.Since(start).Round(time.Millisecond))
		r, w := io.Pipe()
		done <- errors.Join(err, large.writer.Snapshot(1, "first"), task.Run(t.Context(),
			func(ctx context.Context) error { return w.CloseWithError(large.writer.Send(ctx, "first", "", w)) },
			func(ctx context.Context) error { defer r.Close(); return large.copy.Receive(ctx, "first", r) },
		))
	}()
	var times []time.Duration
	for len(done) == 0 {
		small.write("file", noise(kib))
		times = append(times, small.timedRound())
		must.NoError(t, task.Sleep(t.Context(), 100*time.Millisecond))
	}
	must.NoError(t, <-done)
	t.Logf("they were in the copy after %v; meanwhile a round of the small volume took %v, and %v at worst",
		time.Since(start).Round(time.Millisecond), median(times), slices.Max(times).Round(time.Millisecond))
	if slices.Max(times) > 5*time.Second {
		t.Error("a copy of the small volume would have been dropped as late")
	}
	wantAllocated(t, cfg.File)

	large.last, times = "first", nil
	for range 31 {
		writeAt(t, file, noise(16*kib), rand.Int64N(int64(*largeFile)<<30))
		times = append(times, large.timedRound())
	}
	t.Logf("a round with one page of the large file takes %v", median(times))
	command(t, "cmp", large.path("file"), large.copy.SnapshotPath(large.last)+"/file")
}

func TestAnIdleStoreGrowsUnderAFastWriter(t *testing.T) {
	size, piece := *largeFile<<30, noise(mib)
	for _, way := range []string{"write", "mmap"} {
		t.Run(way, func(t *testing.T) {
			store, _ := growing(t)
			file := pairOf(t, store, store, "v").open("file", 0)
			must.NoError(t, file.Truncate(int64(size)))
			memory := mapped(t, file, size)
			must.NoError(t, task.Sleep(t.Context(), 12*time.Second)) // The store falls asleep.

			// A full store answers a write through mmap with a signal.
			defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
			start := time.Now()
			for offset := 0; offset < size; offset += mib {
				if way == "mmap" {
					copy(memory[offset:], piece)
				} else {
					writeAt(t, file, piece, int64(offset))
				}
			}
			t.Logf("%d GiB were written in %v", *largeFile, time.Since(start).Round(time.Millisecond))
			must.NoError(t, file.Sync())
		})
	}
}

func TestManyRandomChangesArrive(t *testing.T) {
	for range 10 {
		seed := rand.Uint64()
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			eachWay(t, func(_ *testing.T, p *pair) { changeRandomly(p, seed, 50) })
		})
	}
}

func TestManyChangesDuringRoundsArrive(t *testing.T) {
	seed := rand.Uint64()
	t.Log("the seed is", seed)
	eachWay(t, func(_ *testing.T, p *pair) { changeDuringRounds(p, seed, 500) })
}

// Changed and Snapshot must see a write that has returned, also while the kernel is busy with earlier ones.
func TestNoWriteSlipsPastARound(t *testing.T) {
	store, _ := growing(t)
	p := pairOf(t, store, store, "v")
	for _, name := range []string{"plain", "mapped", "direct"} {
		p.write(name, make([]byte, mib))
	}
	plain, direct := p.open("plain", 0), p.open("direct", unix.O_DIRECT)
	memory, block := mapped(t, p.open("mapped", 0), mib), mapped(t, nil, 256*kib)
	p.snapshot()
	for i := range 3000 {
		mark, name := byte(i%255+1), []string{"plain", "mapped", "direct"}[i%3]
		block[0] = mark
		switch name {
		case "plain":
			writeAt(t, plain, block, 0)
			if i%2 == 0 {
				must.NoError(t, unix.SyncFileRange(int(plain.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE))
			}
		case "mapped":
			memory[0] = mark
		case "direct":
			writeAt(t, direct, block, 0)
		}
		if i%5 != 0 {
			p.wantChanged(true, "a write to "+name)
		}
		must.NoError(t, p.writer.Delete(p.snapshot()))
		data, err := os.ReadFile(p.writer.SnapshotPath(p.last) + "/" + name)
		if err != nil || data[0] != mark {
			t.Fatalf("snapshot %d lacks the write to %s: %v", i, name, err)
		}
		p.wantChanged(false, "a snapshot")
	}
}

// Only until its first snapshot is a preallocated block written in place. InnoDB grows its files in this way.
func TestDirectWritesToNewPreallocatedFilesArrive(t *testing.T) {
	writer, _ := growing(t)
	copied, _ := growing(t)
	p := pairOf(t, writer, copied, "v")
	p.round()
	var hasEnded atomic.Bool
	var programs sync.WaitGroup
	defer programs.Wait()
	defer hasEnded.Store(true)
	for i := range 4 {
		file, block := p.open(fmt.Sprint("table-", i), unix.O_DIRECT), mapped(t, nil, 4*kib)
		programs.Go(func() {
			for !hasEnded.Load() {
				if err := preallocateAndFill(file, block); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for range 300 {
		parent := p.last
		p.send()
		wantSame(t, p.writer.SnapshotPath(p.last), p.copy.SnapshotPath(p.last))
		// A snapshot from before a deployment can reach a copy after later ones.
		must.NoError(t, p.copy.Delete(parent))
		var backward bytes.Buffer
		must.NoError(t, p.writer.Send(t.Context(), parent, p.last, &backward))
		must.NoError(t, p.copy.Receive(t.Context(), parent, &backward))
		wantSame(t, p.writer.SnapshotPath(parent), p.copy.SnapshotPath(parent))
		must.NoError(t, errors.Join(p.writer.Delete(parent), p.copy.Delete(parent)))
	}
}

// preallocateAndFill empties a file, gives it new room, and writes to that room block by block.
func preallocateAndFill(file *os.File, block []byte) error {
	const size = 400 * kib
	err := errors.Join(file.Truncate(0), unix.Fallocate(int(file.Fd()), 0, 0, size))
	for offset := 0; offset < size && err == nil; offset += len(block) {
		copy(block, noise(len(block)))
		_, err = file.WriteAt(block, int64(offset))
	}
	return err
}
