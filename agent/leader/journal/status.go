package journal

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/journalpb"
	"waypoint/fsm/state"
	"waypoint/internal/clock"
	"waypoint/internal/shorten"
)

const (
	// stallLimit is for how long beyond its interval a journal may fail before that is a problem. It lets a takeover
	// and the next backup begin. The text of the problem then changes at most as often.
	stallLimit = 5 * time.Minute
	// The pause before another backup doubles between these bounds while backups do not help for long.
	minBasePause, maxBasePause = time.Minute, time.Hour
	maxText                    = 1000 // bytes
)

// status is what a follower tells others. Its methods are safe for concurrent use.
type status struct {
	ref state.WorkspaceRef

	mu      sync.Mutex
	reach   time.Time // see journalpb.Progress
	limit   string    // why the entries do not extend reach
	failure string    // why the last step has written no entry

	isPromised bool      // a limit that lasts is a problem
	workedAt   time.Time // up to when the workspace could be restored, or nobody expected that
	problem    string
	problemAt  time.Time

	baseDueAt time.Time // zero if no backup is wanted
	basePause time.Duration
	calmAt    time.Time // from then on, much data counts as a first case again
}

// newStatus goes on from what an earlier leader has recorded.
func newStatus(tx *state.Tx, ref state.WorkspaceRef, now time.Time) *status {
	s := &status{ref: ref, workedAt: now, failure: "a new leader is looking it up"}
	recorded := state.JournalTrouble(tx, ref)
	if recorded.GetProblem() != "" {
		s.problem = recorded.GetProblem()
		s.workedAt = recorded.GetStalledAt().AsTime()
	}
	return s
}

// noteResult takes the result of a step, and reports whether that makes a new problem.
func (s *status) noteResult(err error, now time.Time, every time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = ""
	if err != nil {
		s.failure = displayText(err.Error())
	}
	isBehind := s.limit != "" && s.isPromised
	if (err == nil && !isBehind) || errors.As(err, new(pause)) {
		s.workedAt = now
	}
	s.workedAt = clock.Later(s.workedAt, s.reach)
	if now.Sub(s.workedAt) < stallLimit+every {
		s.problem = ""
		return false
	}
	if now.Sub(s.problemAt) < stallLimit {
		return false
	}
	s.problem = cmp.Or(s.failure, s.limit)
	s.problemAt = now
	return true
}

func displayText(text string) string {
	return shorten.Bytes(strings.ToValidUTF8(strings.Join(strings.Fields(text), " "), "?"), maxText)
}

// noteReach notes up to when the bucket could restore the workspace, and why not up to now.
func (s *status) noteReach(reach time.Time, limit string, isPromised bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isPromised = isPromised
	s.reach = clock.Later(s.reach, reach)
	s.limit = displayText(limit)
}

// wantBase asks for a backup, unless the last wish is still open. It puts that off if the last backup has not helped,
// or if much data has soon made another one necessary.
func (s *status) wantBase(tx *state.Tx, now time.Time, isForMuchData bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isAnswer := func(c *checkpointpb.Checkpoint) bool { return !c.GetTakenAt().AsTime().Before(s.baseDueAt) }
	hasAsked := !s.baseDueAt.IsZero()
	if hasAsked && !slices.ContainsFunc(tx.OwnCheckpoints(s.ref.Project, s.ref.Workspace), isAnswer) {
		return
	}
	if hasAsked || (isForMuchData && now.Before(s.calmAt)) {
		s.basePause = min(max(2*s.basePause, minBasePause), maxBasePause)
	} else {
		s.basePause = 0
	}
	s.baseDueAt = now.Add(s.basePause)
	if isForMuchData {
		s.calmAt = s.baseDueAt.Add(stallLimit)
	}
}

// noteBase ends the wish for a backup.
func (s *status) noteBase() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.baseDueAt = time.Time{}
}

// trouble returns what the cluster should record, or nil.
func (s *status) trouble() *journalpb.Trouble {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.problem == "" && s.baseDueAt.IsZero() {
		return nil
	}
	trouble := &journalpb.Trouble{Project: s.ref.Project, Workspace: s.ref.Workspace, Problem: s.problem}
	if s.problem != "" {
		trouble.StalledAt = timestamppb.New(s.workedAt)
	}
	if !s.baseDueAt.IsZero() {
		trouble.BaseDueAt = timestamppb.New(s.baseDueAt)
	}
	return trouble
}

func (s *status) progress() *journalpb.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := &journalpb.Progress{Project: s.ref.Project, Workspace: s.ref.Workspace, Note: s.failure}
	if s.failure == "" {
		p.Note = s.limit
	}
	if !s.reach.IsZero() {
		p.RestorableTo = timestamppb.New(s.reach)
	}
	return p
}
