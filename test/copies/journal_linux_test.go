package copies

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"waypoint/api/copiespb"
	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/fsm/state/handover"
	"waypoint/internal/sendstream"
	"waypoint/internal/wait"
	"waypoint/test/must"
)

// follower stands in for the leader's journal, and applies each stream to a directory at once.
type follower struct {
	*cluster
	dir   string
	round *copiespb.Round
}

// startFollower begins with a snapshot of the empty volume.
func startFollower(t *testing.T) *follower {
	c := newCluster(t)
	c.journaled = []string{volumeID}
	c.switchOn()
	c.awaitWriter("a", "b", "c")
	c.snapshot("BASE")
	return &follower{cluster: c, dir: t.TempDir(), round: c.state().Snapshot("BASE").GetRound()}
}

// follow gets the changes from the present writer, and returns the size of their stream.
func (f *follower) follow() (int, error) {
	v := f.state()
	part := &linkpb.JournalRequest_Part{Volume: &linkpb.Ref{Id: volumeID, Generation: v.GetGeneration()}, Parent: f.round}
	call, err := f.machine(v.GetWriter()).client(f.edge).Journal(f.t.Context(), &linkpb.JournalRequest{Parts: []*linkpb.JournalRequest_Part{part}})
	var first *linkpb.JournalResponse
	if err == nil {
		first, err = call.Recv()
	}
	if err != nil || first.GetRounds()[0].Compare(f.round) == 0 {
		return 0, errs.FromStatus(err)
	}
	var stream []byte
	for piece := first; !piece.GetEnd(); stream = append(stream, piece.GetData()...) {
		if piece, err = call.Recv(); err != nil {
			return 0, errs.FromStatus(err)
		}
	}
	f.round = first.GetRounds()[0]
	return len(stream), sendstream.Apply(f.dir, bytes.NewReader(stream), sendstream.Options{TempDir: f.t.TempDir()})
}

// wants follows the volume, which must then have exactly some files. It returns the size of the stream.
func (f *follower) wants(names ...string) (size int) {
	f.t.Helper()
	var err error
	wait.For(f.t, patience, "a primary machine that answers", func() bool {
		size, err = f.follow()
		return !errs.Is(err, errs.Unavailable)
	})
	must.NoError(f.t, err)
	wantFiles(f.t, f.dir, names...)
	return size
}

func TestTheJournalGetsOnlyTheChangesAlsoFromAnotherWriter(t *testing.T) {
	t.Parallel()
	f := startFollower(t)
	const ballast = 1 << 20
	content := bytes.Repeat([]byte("b"), ballast)
	must.NoError(t, os.WriteFile(f.machine("a").path("ballast"), content, 0o600))
	names := []string{"ballast"}
	f.wants(names...)
	if size := f.wants(names...); size != 0 {
		t.Errorf("an idle volume has sent %d bytes", size)
	}
	post := func() {
		for range 3 {
			names = append(names, fmt.Sprint("file", len(names)))
			f.post(names[len(names)-1])
		}
	}
	takeOver := func() {
		f.machine("b").off()
		f.machine("b").setLost(true)
		f.await("a takeover", func(v *copiespb.Volume) bool {
			return v.GetWriter() != "b" && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE
		})
	}
	move := func() {
		f.move("b")
		f.awaitWriter("b", "a", "c")
	}
	for _, event := range []func(){post, move, takeOver} {
		post()
		f.wants(names...)
		post() // The copies get later rounds than the journal has.
		event()
		if size := f.wants(names...); size > ballast/2 {
			t.Errorf("a few small files have cost %d bytes", size)
		}
	}
	wantContent(t, filepath.Join(f.dir, "ballast"), content)

	joined := &follower{cluster: f.cluster, dir: t.TempDir()} // Without a parent, the stream has all files.
	joined.wants(names...)
	wantContent(t, filepath.Join(joined.dir, "ballast"), content)
}

func TestTheJournalFollowsARestore(t *testing.T) {
	t.Parallel()
	f := startFollower(t)
	f.post("before")
	f.snapshot("S")
	f.post("damage")
	f.wants("before", "damage")
	generation := f.state().GetGeneration()
	var err error
	f.do(func(w handover.World) { err = w.Restore(f.volume, "S", "UNDO") })
	must.NoError(t, err)
	f.await("the restore", func(v *copiespb.Volume) bool {
		return v.GetGeneration() > generation && v.GetPhase() == copiespb.Volume_PHASE_ACTIVE && slices.Contains(v.GetConfirmers(), "b")
	})
	f.wants("before")

	f.round = &copiespb.Round{Generation: 99, Sequence: 1}
	if _, err := f.follow(); !errs.Is(err, errs.NotFound) {
		t.Errorf("the difference to an unknown round gives %v", err)
	}
}
