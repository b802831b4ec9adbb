package btrfs_test

import (
	"bytes"
	"maps"
	"os"
	"slices"
	"testing"

	"waypoint/machine/btrfs"
	"waypoint/machine/btrfs/btrfstest"
	"waypoint/test/must"
)

// scrub scrubs a whole store, and returns the number of its damaged chunks.
func scrub(t *testing.T, store *btrfs.Store) (damaged int) {
	t.Helper()
	var at btrfs.Position
	for {
		next, isDamaged, err := store.Scrub(t.Context(), at)
		must.NoError(t, err)
		if isDamaged {
			damaged++
		}
		if next == (btrfs.Position{}) {
			return damaged
		}
		at = next
	}
}

func wantDamage(t *testing.T, v *btrfs.Volume, source string, want ...string) {
	t.Helper()
	pin, err := v.Pin(source)
	must.NoError(t, err)
	defer pin.Close()
	var got []string
	must.NoError(t, pin.FindDamage(t.Context(), btrfs.Seen{}, func(path string) { got = append(got, path) }))
	if !slices.Equal(got, want) {
		t.Fatalf("%s has the damaged files %q, want %q", source, got, want)
	}
}

func digestsOf(t *testing.T, v *btrfs.Volume, source string) map[string]string {
	t.Helper()
	pin, err := v.Pin(source)
	must.NoError(t, err)
	defer pin.Close()
	digests := map[string]string{}
	must.NoError(t, pin.Digests(t.Context(), func(path string, digest []byte) error {
		digests[path] = string(digest)
		return nil
	}))
	return digests
}

func TestAFlippedBitIsFoundAndReplaced(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	p := pairOf(t, open(t, btrfstest.New(t)), store, "v")
	scan := noise(200 * kib)
	p.write("mail/scan", scan)
	p.round()
	p.write("sound", noise(200*kib))
	p.shell("cp --reflink=always sound twin")
	p.round() // This leaves the good bytes in the page cache.
	fork := store.Volume("fork")
	must.NoError(t, btrfs.Fork(p.copy.SnapshotPath(p.last), fork, 1))
	if count, err := store.Errors(); scrub(t, store) != 0 || count != 0 || err != nil {
		t.Fatalf("a new store has damage, and %d errors: %v", count, err)
	}

	btrfstest.FlipBit(t, cfg, scan[:64])
	if damaged := scrub(t, store); damaged != 1 {
		t.Fatalf("the scrub has found %d damaged chunks", damaged)
	}
	wantDamage(t, p.copy, p.copy.SnapshotPath(p.last), "mail/scan")
	wantDamage(t, fork, fork.LivePath(1), "mail/scan")
	if count, err := store.Errors(); count == 0 {
		t.Fatalf("no error was counted: %v", err)
	}

	whole := p.stream("")
	for _, stream := range [][]byte{whole[:len(whole)/2], p.stream("r000001")} {
		if p.copy.Replace(t.Context(), p.last, bytes.NewReader(stream)) == nil {
			t.Fatal("a stream without all files has replaced the snapshots")
		}
		wantSnapshots(t, p.copy, "r000001", p.last)
	}
	pin, err := p.copy.Pin(p.copy.SnapshotPath(p.last))
	must.NoError(t, err)
	must.NoError(t, pin.Keep())
	pin.Close()
	must.NoError(t, p.copy.Replace(t.Context(), p.last, bytes.NewReader(whole)))
	wantSnapshots(t, p.copy, p.last)
	p.write("later", nil)
	p.round()
	wantDamage(t, p.copy, p.copy.SnapshotPath(p.last))
	wantDamage(t, p.copy, p.copy.KeptPath(), "mail/scan")
}

func TestAScrubRepairsTheMetadataOfANewStore(t *testing.T) {
	t.Parallel()
	cfg := btrfstest.New(t)
	store := open(t, cfg)
	v := store.Volume("v")
	must.NoError(t, v.MakeLive(1, ""))
	small := noise(100) // Btrfs keeps so small a file in its metadata.
	must.NoError(t, os.WriteFile(v.LivePath(1)+"/small", small, 0o600))
	command(t, "sync", "--file-system", cfg.Dir)
	// The image also has outdated metadata, which no scrub reads.
	for isRepaired := false; !isRepaired; {
		at := btrfstest.FlipBit(t, cfg, small)
		if damaged := scrub(t, store); damaged != 0 {
			t.Fatalf("%d chunks stay damaged", damaged)
		}
		isRepaired = btrfstest.Find(t, cfg, small) == at
	}
}

func TestDigestsDifferOnlyWhereFilesDo(t *testing.T) {
	t.Parallel()
	p := newPair(t)
	p.write("d/zeros", slices.Concat(noise(5000), make([]byte, 3*mib), noise(10), make([]byte, 70*kib)))
	p.shell("truncate -s 1T sparse; fallocate -l 1M reserved; mkfifo pipe; ln -s /nowhere link; echo a >text; mknod null c 1 3")
	p.send()
	before := digestsOf(t, p.copy, p.copy.SnapshotPath(p.last))
	for _, c := range []struct{ script, want string }{
		{"true", ""},
		{"echo b >text", "text"},
		{"chmod 700 .", "."},
		{"chown 7 pipe", "pipe"},
		{"ln -sf elsewhere link", "link"},
		{"truncate -s +1 sparse", "sparse"},
		{"echo x | dd of=d/zeros bs=1M seek=2 conv=notrunc", "d/zeros"},
	} {
		p.shell(c.script)
		after := digestsOf(t, p.writer, p.path(""))
		got := ""
		for path := range maps.Keys(after) {
			if after[path] != before[path] {
				got += path
			}
		}
		if got != c.want {
			t.Errorf("after %q the digests differ in %q, want %q", c.script, got, c.want)
		}
		before = after
	}
}
