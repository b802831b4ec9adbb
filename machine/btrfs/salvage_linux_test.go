package btrfs_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// Only kernels such as 6.1 of "make test-kernel" tear these writes.
func TestRoundsGoOnWhileAnAppChangesItsDirectBuffer(t *testing.T) {
	t.Parallel()
	store := open(t, btrfstest.New(t))
	p := pairOf(t, store, open(t, btrfstest.New(t)), "v")
	p.round()
	tears := store.TearsWrites()
	for i := 0; i < 3 || tears && store.Usage().TornFile == "" && i < 30; i++ {
		data := noise(2 * mib)
		btrfstest.Tear(t, p.path("disk"), data)
		p.send()
		btrfstest.WantTorn(t, p.copy.SnapshotPath(p.last)+"/disk", data)
	}
	if count, err := store.Errors(); tears != (count > 0) || err != nil {
		t.Errorf("the trial for torn writes says %v, but btrfs has counted %d errors: %v", tears, count, err)
	}
}

// tearing is a volume whose writer acts as if its kernel tore writes. A flipped bit stands in for such a write.
type tearing struct {
	*pair
	cfg   btrfs.Config
	store *btrfs.Store
}

func newTearing(t *testing.T) tearing {
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	store.PretendTornWrites(true)
	p := pairOf(t, store, open(t, btrfstest.New(t)), "v")
	p.round()
	return tearing{p, cfg, store}
}

// flip flips a bit in the first byte of data, also on the disk.
func (v tearing) flip(data []byte) {
	command(v.t, "sync", "--file-system", v.cfg.Dir)
	btrfstest.FlipBit(v.t, v.cfg, data[:64])
	data[0] ^= 1
}

// tear also takes the file out of the page cache, as a direct write does.
func (v tearing) tear(name string, data []byte) {
	v.flip(data)
	must.NoError(v.t, unix.Fadvise(int(v.open(name, 0).Fd()), 0, 0, unix.FADV_DONTNEED))
}

func TestTornBlocksReachEachCopy(t *testing.T) {
	t.Parallel()
	v := newTearing(t)
	first, late := v.last, open(t, btrfstest.New(t)).Volume("v")
	must.NoError(t, late.Receive(t.Context(), first, bytes.NewReader(v.stream(""))))
	data := noise(2*mib + 100)
	v.write("disk", data)
	v.tear("disk", data)
	writeAt(t, v.open("disk", 0), data[8*kib:12*kib], 8*kib) // The next blocks are now in the middle of their extent.
	for _, offset := range []int{20*kib + 7, 24 * kib, 2 * mib} {
		v.tear("disk", data[offset:])
	}
	v.snapshot()
	must.NoError(t, v.writer.SetAside(1)) // A handover does that before it sends the last round.
	for _, to := range []*btrfs.Volume{v.copy, late} {
		must.NoError(t, to.Receive(t.Context(), v.last, bytes.NewReader(v.stream(first))))
		if got, err := os.ReadFile(to.SnapshotPath(v.last) + "/disk"); !bytes.Equal(got, data) {
			t.Fatalf("the copy has other bytes than the primary machine's disk: %v", err)
		}
	}
	if file := v.store.Usage().TornFile; !strings.HasSuffix(file, "/disk") {
		t.Errorf("the torn file is %q", file)
	}
}

func TestARoundWithoutAnOutlineHasTornBlocksAtItsSecondAttempt(t *testing.T) {
	t.Parallel()
	v := newTearing(t)
	data := noise(64 * kib)
	v.write("disk", data)
	for i := range 1200 {
		v.write(fmt.Sprint(strings.Repeat(strings.Repeat("d", 250)+"/", 14), i), nil)
	}
	v.tear("disk", data)
	parent := v.snapshot()
	if err := v.writer.Send(t.Context(), v.last, parent, io.Discard); !errors.Is(err, unix.EIO) {
		t.Fatalf("the first attempt returned %v", err)
	}
	must.NoError(t, v.copy.Receive(t.Context(), v.last, bytes.NewReader(v.stream(parent))))
	if got, err := os.ReadFile(v.copy.SnapshotPath(v.last) + "/disk"); !bytes.Equal(got, data) {
		t.Fatalf("the copy has other bytes than the primary machine's disk: %v", err)
	}
}

func TestOtherDamageDoesNotReachACopy(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(tearing, []byte){
		"written through the page cache": tearing.flip,
		"with a sound kernel": func(v tearing, data []byte) {
			v.store.PretendTornWrites(false)
			v.tear("file", data)
		},
		"read by an earlier round": func(v tearing, data []byte) {
			v.send()
			v.tear("file", data)
		},
		"older than a torn write to the file": func(v tearing, data []byte) {
			v.send()
			more := noise(64 * kib)
			writeAt(v.t, v.open("file", 0), more, mib)
			v.tear("file", more)
			v.send()
			v.tear("file", data)
		},
		"of an earlier generation": func(v tearing, data []byte) {
			v.snapshot()
			v.generation = 2
			must.NoError(v.t, errors.Join(v.writer.SetAside(1), v.writer.MakeLive(2, v.last)))
			v.tear("file", data)
		},
		"from before a restart": func(v tearing, data []byte) {
			v.tear("file", data)
			must.NoError(v.t, v.store.Close())
			store := open(v.t, v.cfg)
			store.PretendTornWrites(true)
			v.writer = store.Volume("v")
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := newTearing(t)
			first, data := v.last, noise(64*kib)
			v.write("file", data)
			damage(v, data)
			v.snapshot()
			if err := v.writer.Send(t.Context(), v.last, first, io.Discard); !errors.Is(err, unix.EIO) {
				t.Errorf("Send returned %v", err)
			}
		})
	}
}
