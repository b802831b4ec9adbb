package raftstore

import (
	"errors"
	"path/filepath"
	"testing"
	"time"

	"waypoint/test/must"
)

// disk is a stable store in memory that counts its writes.
type disk struct {
	values map[string][]byte
	writes []string
}

func newDisk() *disk {
	return &disk{values: map[string][]byte{}}
}

func (d *disk) Set(key, val []byte) error {
	d.writes = append(d.writes, string(key))
	d.values[string(key)] = append([]byte(nil), val...)
	return nil
}

func (d *disk) Get(key []byte) ([]byte, error) {
	if v, ok := d.values[string(key)]; ok {
		return v, nil
	}
	return nil, errNotFound
}

func guard(t *testing.T) *Guard {
	return NewGuard(time.Minute, func(err error) { t.Errorf("fatal: %v", err) })
}

func stable(t *testing.T, d *disk) *Stable {
	t.Helper()
	s, err := newStable(d, guard(t))
	must.NoError(t, err)
	return s
}

func vote(t *testing.T, s *Stable, term uint64, cand string) {
	t.Helper()
	must.NoError(t, errors.Join(s.SetUint64([]byte(keyVoteTerm), term), s.Set([]byte(keyVoteCand), []byte(cand))))
}

func checkVote(t *testing.T, s *Stable, term uint64, cand string) {
	t.Helper()
	gotTerm, err := s.GetUint64([]byte(keyVoteTerm))
	must.NoError(t, err)
	gotCand, err := s.Get([]byte(keyVoteCand))
	must.NoError(t, err)
	if gotTerm != term || string(gotCand) != cand {
		t.Errorf("vote is (%d, %s), want (%d, %s)", gotTerm, gotCand, term, cand)
	}
}

func TestVoteIsOneWrite(t *testing.T) {
	d := newDisk()
	vote(t, stable(t, d), 7, "b")
	if len(d.writes) != 1 {
		t.Errorf("a vote was written as %q", d.writes)
	}
	checkVote(t, stable(t, d), 7, "b")
}

func TestIncompleteVoteIsIgnored(t *testing.T) {
	d := newDisk()
	s := stable(t, d)
	vote(t, s, 7, "b")
	must.NoError(t, s.SetUint64([]byte(keyVoteTerm), 8))
	checkVote(t, s, 7, "b")
	checkVote(t, stable(t, d), 7, "b") // as after a crash
}

func TestMissingVoteIsReportedAsRaftExpects(t *testing.T) {
	s := stable(t, newDisk())
	if _, err := s.GetUint64([]byte(keyVoteTerm)); err == nil || err.Error() != "not found" {
		t.Errorf("vote term: %v", err)
	}
	if _, err := s.Get([]byte(keyVoteCand)); err == nil || err.Error() != "not found" {
		t.Errorf("candidate: %v", err)
	}
}

func TestTermNeverFalls(t *testing.T) {
	s := stable(t, newDisk())
	must.NoError(t, s.SetUint64([]byte(keyTerm), 5))
	if err := s.SetUint64([]byte(keyTerm), 4); err == nil {
		t.Error("term 4 was stored after term 5")
	}
}

func TestHeldTermDoesNotChange(t *testing.T) {
	s := stable(t, newDisk())
	must.NoError(t, s.SetUint64([]byte(keyTerm), 5))
	moved := make(chan error, 1)
	held := s.HoldTerm(5, func() bool {
		go func() { moved <- s.SetUint64([]byte(keyTerm), 6) }()
		// The same term may be stored while it is held.
		if err := s.SetUint64([]byte(keyTerm), 5); err != nil {
			t.Error(err)
		}
		select {
		case <-moved:
			t.Error("the term moved while it was held")
		case <-time.After(20 * time.Millisecond):
		}
		return s.Term() == 5
	})
	if !held {
		t.Error("the term was not held")
	}
	must.NoError(t, <-moved)
	if s.HoldTerm(5, func() bool { t.Error("called in another term"); return true }) {
		t.Error("an old term was held")
	}
}

func TestFailedReadIsNotAMissingVote(t *testing.T) {
	if _, err := newStable(broken{newDisk()}, guard(t)); err == nil {
		t.Error("a store that cannot be read was taken for an empty one")
	}
}

type broken struct{ *disk }

func (broken) Get([]byte) ([]byte, error) { return nil, errors.New("input/output error") }

func TestChangedTermOrVoteIsDetected(t *testing.T) {
	d := newDisk()
	s := stable(t, d)
	vote(t, s, 7, "candidate")
	must.NoError(t, s.SetUint64([]byte(keyTerm), 8))
	again := stable(t, d)
	checkVote(t, again, 7, "candidate")
	if term, err := again.GetUint64([]byte(keyTerm)); term != 8 || err != nil {
		t.Errorf("the term is %d, %v", term, err)
	}
	for key, val := range d.values {
		for i := range val {
			val[i] ^= 1
			if _, err := newStable(d, guard(t)); !errors.Is(err, errDamaged) {
				t.Errorf("%s with another byte %d: %v", key, i, err)
			}
			val[i] ^= 1
		}
	}
	d.values[keyVote], d.values[keyTerm] = d.values[keyTerm], d.values[keyVote]
	if _, err := newStable(d, guard(t)); !errors.Is(err, errDamaged) {
		t.Errorf("swapped: %v", err)
	}
}

func TestDamagedVoteIsDetectedAtStart(t *testing.T) {
	each(t, func(t *testing.T, kind string) {
		dir := t.TempDir()
		s := created(t, dir, kind)
		vote(t, s.Stable, 3, "the-candidate")
		closed(t, s)
		file := filepath.Join(dir, fileBolt)
		flip(t, file, "the-candidate")
		wantRefused(t, dir, file, keyVote)
	})
}
