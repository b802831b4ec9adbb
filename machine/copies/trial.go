package copies

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"waypoint/api/linkpb"
	"waypoint/errs"
	"waypoint/machine/btrfs"
)

// trialName is the ID of the scratch volume, which no real volume can have, and the name of its file.
const trialName = "waypoint-trial"

// Trial implements linkpb.LinkServiceServer.
func (s server) Trial(stream linkpb.LinkService_TrialServer) error {
	c := s.service.cluster.get()
	if !c.isServer(callerOf(stream.Context())) {
		return errs.New(errs.PermissionDenied, "only servers may ask for a trial")
	}
	return s.service.trial.Serve(stream, c.addrs, c.self)
}

// TrialRound implements linkpb.LinkServiceServer.
func (s server) TrialRound(ctx context.Context, _ *linkpb.TrialRoundRequest) (*linkpb.Piece, error) {
	if s.service.cluster.get().machineOf(callerOf(ctx)) == "" {
		return nil, errs.New(errs.PermissionDenied, "only machines may copy rounds")
	}
	return &linkpb.Piece{Data: s.service.trialRound.get()}, nil
}

// trialVolume is the scratch volume of a trial. A machine that has no store yet gets one only for the trial, because
// a store takes much room and cannot move.
type trialVolume struct {
	service *Service
	files   *btrfs.Volume // nil before Write
	scratch *btrfs.Store  // nil if the files are in the machine's own store
}

func trialContent(id, machine string) []byte { return bytes.Repeat([]byte(id+machine), 1000) }

// Write makes the volume, writes a file for the trial with an ID, and offers the round to the other machines.
func (t *trialVolume) Write(ctx context.Context, id string) error {
	if err := t.create(ctx); err != nil {
		return err
	}
	content := trialContent(id, t.service.cluster.get().self)
	if err := os.WriteFile(filepath.Join(t.files.LivePath(1), trialName), content, 0o600); err != nil {
		return err
	}
	if err := t.files.Snapshot(1, "written"); err != nil {
		return err
	}
	var round bytes.Buffer
	err := t.files.Send(ctx, "written", "", &round)
	t.service.trialRound.set(round.Bytes())
	return err
}

func (t *trialVolume) create(ctx context.Context) error {
	err := t.Remove()
	if err != nil {
		return err
	}
	var store *btrfs.Store
	if btrfs.Exists(t.service.cfg.Store) {
		store, err = t.service.openStore(ctx)
	} else {
		store, err = btrfs.OpenScratch(ctx, t.service.cfg.Store)
		t.scratch = store
	}
	if err != nil {
		return err
	}
	t.files = store.Volume(trialName)
	return t.files.MakeLive(1, "")
}

// Copy stores the round of a machine, which may be this one, and checks its file.
func (t *trialVolume) Copy(ctx context.Context, id, from string) error {
	if t.files == nil {
		return errs.New(errs.Invalid, "the trial has no volume")
	}
	round, err := t.fetch(ctx, from)
	if err == nil {
		err = t.files.Receive(ctx, "copied", bytes.NewReader(round))
	}
	if err != nil {
		return fmt.Errorf("copy a write of %s: %w", from, err)
	}
	// Another machine has made the file, which could be a link or a pipe.
	path := filepath.Join(t.files.SnapshotPath("copied"), trialName)
	want := trialContent(id, from)
	if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && info.Size() == int64(len(want)) {
		got, err := os.ReadFile(path)
		if err != nil || bytes.Equal(got, want) {
			return err
		}
	}
	return fmt.Errorf("its copy differs from what %s has written", from)
}

func (t *trialVolume) fetch(ctx context.Context, from string) ([]byte, error) {
	if from == t.service.cluster.get().self {
		return t.service.trialRound.get(), nil
	}
	client, err := t.service.dial(from)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	piece, err := client.TrialRound(ctx, &linkpb.TrialRoundRequest{})
	return piece.GetData(), errs.FromStatus(err)
}

// Remove removes the volume, also if an earlier process has made it.
func (t *trialVolume) Remove() error {
	s := t.service
	if s.isHung.get() {
		return s.errHung()
	}
	if t.scratch != nil {
		_ = t.scratch.Close() // Its files are deleted anyway.
	}
	*t = trialVolume{service: s}
	s.trialRound.set(nil)
	err := btrfs.RemoveScratch(s.cfg.Store)
	if store := s.own.get().store; store != nil && err == nil {
		if _, missing := os.Lstat(store.Volume(trialName).Dir()); missing == nil {
			return store.Volume(trialName).Remove()
		}
	}
	return err
}
