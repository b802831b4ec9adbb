package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/hashicorp/raft"
)

// The keys under which Raft reads and writes term and vote, and keyVote, under which
// Stable stores the vote.
const (
	keyTerm     = "CurrentTerm"
	keyVoteTerm = "LastVoteTerm"
	keyVoteCand = "LastVoteCand"
	keyVote     = "Vote"
)

// keyValues is raft.db without the log.
type keyValues interface {
	Get(key []byte) ([]byte, error)
	Set(key, val []byte) error
}

// Stable is Raft's stable store. It has the term and the vote, and refuses other keys.
// Both have checksums, because with a wrong term or vote this node could vote twice.
//
// It writes a vote as one value. Raft writes the vote's term and its candidate one
// after the other; a crash between the two would leave a vote that was never given.
//
// HoldTerm can keep Raft in its term, because Raft writes each new term here before
// it acts on it.
type Stable struct {
	disk  keyValues
	guard *Guard

	// termWrite is locked while a new term is written, and by HoldTerm.
	termWrite sync.Mutex

	mu          sync.Mutex
	term        uint64
	voteTerm    uint64
	candidate   []byte // nil if no vote is stored
	pendingTerm uint64 // term of a vote whose candidate has not been set yet
	pending     bool   // whether there is such a vote
}

// newStable reads term and vote.
func newStable(disk keyValues, guard *Guard) (s *Stable, err error) {
	s = &Stable{disk: disk, guard: guard}
	if s.term, _, err = s.read(keyTerm); err != nil {
		return nil, err
	}
	if s.voteTerm, s.candidate, err = s.read(keyVote); err != nil {
		return nil, err
	}
	return s, nil
}

// write stores a term (8 bytes), the candidate if there is one, and the checksum of the key
// and both. Numbers are big endian.
func (s *Stable) write(what, key string, term uint64, candidate []byte) error {
	val := append(binary.BigEndian.AppendUint64(nil, term), candidate...)
	val = binary.BigEndian.AppendUint32(val, checksum([]byte(key), val))
	return s.guard.Do(what, func() error { return s.disk.Set([]byte(key), val) })
}

// read returns what write has stored, or zero values for a missing key.
func (s *Stable) read(key string) (term uint64, candidate []byte, err error) {
	val, err := s.disk.Get([]byte(key))
	sumAt := len(val) - crc32.Size
	switch {
	case errors.Is(err, errNotFound):
		return 0, nil, nil
	case err != nil:
		return 0, nil, fmt.Errorf("read %s: %w", key, err)
	case sumAt < 8 || binary.BigEndian.Uint32(val[sumAt:]) != checksum([]byte(key), val[:sumAt]):
		return 0, nil, fmt.Errorf("read %s: the file is %w: the checksum of %s is wrong", key, errDamaged, key)
	default:
		return binary.BigEndian.Uint64(val), val[8:sumAt], nil
	}
}

func unknownKey(key []byte) error { return fmt.Errorf("the stable store has no place for %q", key) }

// Set implements raft.StableStore. The candidate of a vote completes the vote.
func (s *Stable) Set(key, val []byte) error {
	if string(key) != keyVoteCand {
		return unknownKey(key)
	}
	s.mu.Lock()
	term := s.voteTerm
	if s.pending {
		term = s.pendingTerm
	}
	s.mu.Unlock()
	if err := s.write("store vote", keyVote, term, val); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.voteTerm = term
	s.candidate = append([]byte{}, val...)
	s.pending = false
	return nil
}

// SetUint64 implements raft.StableStore. A vote's term waits for its candidate.
func (s *Stable) SetUint64(key []byte, n uint64) error {
	switch string(key) {
	case keyVoteTerm:
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pendingTerm = n
		s.pending = true
		return nil
	case keyTerm:
		return s.setTerm(n)
	}
	return unknownKey(key)
}

// setTerm writes a newer term. The same term needs no write and no lock: Raft may
// set it while HoldTerm has the lock.
func (s *Stable) setTerm(n uint64) error {
	switch old := s.Term(); {
	case n == old:
		return nil
	case n < old:
		return fmt.Errorf("store term %d: the node is already in term %d", n, old)
	}
	s.termWrite.Lock()
	defer s.termWrite.Unlock()
	if err := s.write("store term", keyTerm, n, nil); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.term = n
	return nil
}

// Term returns the term that is on disk.
func (s *Stable) Term() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term
}

// HoldTerm calls fn if the stored term is term, and keeps Raft from moving to
// another while fn runs. It reports whether fn was called.
func (s *Stable) HoldTerm(term uint64, fn func() bool) bool {
	s.termWrite.Lock()
	defer s.termWrite.Unlock()
	return s.Term() == term && fn()
}

// Get implements raft.StableStore.
func (s *Stable) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCand {
		return nil, unknownKey(key)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.candidate == nil {
		return nil, errNotFound
	}
	return append([]byte(nil), s.candidate...), nil
}

// GetUint64 implements raft.StableStore.
func (s *Stable) GetUint64(key []byte) (uint64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case string(key) == keyTerm:
		return s.term, nil
	case string(key) != keyVoteTerm:
		return 0, unknownKey(key)
	case s.candidate == nil:
		return 0, errNotFound
	}
	return s.voteTerm, nil
}

var _ raft.StableStore = (*Stable)(nil)
