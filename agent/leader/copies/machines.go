package copies

import (
	"context"
	"slices"
	"time"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/fsm/state"
	"waypoint/internal/task"
)

// The signs of life of a machine are the answers of its server to Raft, and else those of its machine service. Its
// runner is no good for that, because a runner stays attached for up to 30 s after its machine has lost power.
const (
	// lookInterval is the pause between two looks at the machines.
	lookInterval = 250 * time.Millisecond
	// askAfter is how long a machine may be silent before its machine service is asked.
	askAfter = 500 * time.Millisecond
	// askTimeout is how long that answer may take.
	askTimeout = 750 * time.Millisecond
	// A machine is down after downAfter without a sign of life, and lost after lostAfter. One that was frozen for 5 s
	// is asked once more before that.
	downAfter = 3 * time.Second
	lostAfter = 7 * time.Second
	// bootGrace is how long a machine may take longer than the others to boot, after all of them were off.
	bootGrace = 45 * time.Second
)

// Signs is what a leader knows of all machines, by the IDs of their tokens. A machine that is set up again has another
// token, and so does not inherit the silence of its predecessor.
type Signs map[string]*signs

// signs is what a leader knows of one machine.
type signs struct {
	lastAt time.Time // of the last sign of life
	isReal bool      // this leader has seen that sign, and has not just assumed it
}

// watchMachines records which machines are down and which are lost, for as long as anything depends on that.
func (t Task) watchMachines(ctx context.Context, term leader.Term) error {
	known := Signs{}
	for ctx.Err() == nil {
		if !t.CheckMachines(ctx, term, known) {
			t.awaitNeed(ctx)
		}
		_ = task.Sleep(ctx, lookInterval) // The loop checks ctx.
	}
	return ctx.Err()
}

// CheckMachines looks at the machines once, and records what has changed. It updates known, which is empty at the
// start of a term. It returns false if no check is needed until the state changes.
func (t Task) CheckMachines(ctx context.Context, term leader.Term, known Signs) bool {
	tx := t.Store.Read()
	advance := &commandpb.CopiesAdvance{}
	if needsChecks(tx) {
		t.look(ctx, tx, known)
		advance = judge(tx.Machines(), known, t.isBooting(tx), t.Now())
	} else {
		clear(known)
	}
	if !isNews(tx.Machines(), advance) || ctx.Err() != nil {
		return needsChecks(tx)
	}
	t.record(ctx, term, advance)
	return true
}

// needsChecks reports whether volumes or apps would leave a machine that is lost.
func needsChecks(tx *state.Tx) bool { return tx.HasCopies() || tx.Evacuates() }

func (t Task) awaitNeed(ctx context.Context) {
	changes := state.NewWatchSet()
	if !needsChecks(t.Store.Read().Watch(changes)) {
		_ = changes.Wait(ctx) // The caller checks ctx.
	}
}

func (t Task) record(ctx context.Context, term leader.Term, advance *commandpb.CopiesAdvance) {
	t.Logger.Info("the contact with machines has changed", "down", advance.GetDown(), "lost", advance.GetLost())
	_, err := term.Apply(ctx, &commandpb.Command{Kind: &commandpb.Command_CopiesAdvance{CopiesAdvance: advance}})
	if err != nil && ctx.Err() == nil {
		t.Logger.Warn("cannot record which machines are down, retrying", "error", err)
	}
}

// look updates the signs of life of all machines.
func (t Task) look(ctx context.Context, tx *state.Tx, known Signs) {
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var answers task.WaitGroup
	defer answers.Wait()
	now := t.Now()
	for _, m := range tx.Machines() {
		s := known[m.GetTokenId()]
		if s == nil {
			s = assume(m, now)
			known[m.GetTokenId()] = s
		}
		if node := tx.NodeByName(m.GetServer()); node != nil {
			silence := t.Silence(node.GetId())
			if silence < downAfter && now.Add(-silence).After(s.lastAt) {
				*s = signs{lastAt: now.Add(-silence), isReal: true}
			}
		}
		if now.Sub(s.lastAt) >= askAfter {
			answers.Go(func() {
				if t.Answers(asking, m) {
					*s = signs{lastAt: t.Now(), isReal: true}
				}
			})
		}
	}
}

// assume returns the last sign of life of a machine that this leader looks at for the first time. If the machine was
// the previous leader, an election has followed its last sign of life within a second.
func assume(m *machinepb.Machine, now time.Time) *signs {
	if m.GetDownSince() != nil {
		return &signs{lastAt: m.GetDownSince().AsTime().Add(-downAfter)}
	}
	return &signs{lastAt: now}
}

// isBooting reports whether all servers that answer have only just started, as after a power loss of all machines.
func (t Task) isBooting(tx *state.Tx) bool {
	for _, node := range tx.Nodes() {
		if t.Silence(node.GetId()) < downAfter && t.Now().Sub(node.GetBootedAt().AsTime()) >= bootGrace {
			return false
		}
	}
	return true
}

// judge returns the command that records which machines are down and which are lost.
func judge(machines []*machinepb.Machine, known Signs, isBooting bool, now time.Time) *commandpb.CopiesAdvance {
	advance := &commandpb.CopiesAdvance{}
	for _, m := range machines {
		s := known[m.GetTokenId()]
		silence := now.Sub(s.lastAt)
		if silence >= downAfter {
			advance.Down = append(advance.Down, m.GetName())
		}
		mayBeBooting := isBooting && !s.isReal && !m.GetLost()
		if silence >= lostAfter && !mayBeBooting {
			advance.Lost = append(advance.Lost, m.GetName())
		}
	}
	return advance
}

// isNews reports whether the rows of the machines differ from what a command records.
func isNews(machines []*machinepb.Machine, advance *commandpb.CopiesAdvance) bool {
	return slices.ContainsFunc(machines, func(m *machinepb.Machine) bool {
		isDown := slices.Contains(advance.GetDown(), m.GetName())
		isLost := slices.Contains(advance.GetLost(), m.GetName())
		return isDown != (m.GetDownSince() != nil) || isLost != m.GetLost()
	})
}
