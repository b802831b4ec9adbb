// Package health judges the machines, as a task of the leader. It records which of them are down, lost or impaired,
// drains one that is impaired, and resumes it when it has been healthy for a while. DNS, jobs, volumes, databases and
// the status all go by these records. It also records which machine leads the swarm, and which one is the spare.
//
// It must not know how commands reach the cluster, nor how work leaves a machine.
//
// # The steps after a link has broken
//
//  1. On each machine, machine/observe exchanges large messages with all others. The leader asks the machine services
//     for these observations, so they need neither Raft nor a particular server.
//  2. Judge chooses one end of the link, and fsm.markMachines records its impairment. If that is the leader's own
//     machine, the leader first hands over.
//  3. Plan drains the machine. Package agent/leader/drain takes its server out of DNS, and has its instances replaced.
//     fsm/state/handover moves its volumes.
//  4. The other machines refuse the swarm's traffic with it, in machine/firewall. Its primaries lose their locks, and
//     runner/swarm.Member.Demote takes it out of the swarm's managers, whose leader it would depose at its return.
//  5. If it cannot hand its volumes over, Judge counts it as lost, which makes the moves takeovers.
//  6. When the link works, the impairment ends, and with it the isolation. Plan resumes the machine after its probation.
package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/protobuf/proto"

	"waypoint/agent/leader"
	"waypoint/api/commandpb"
	"waypoint/api/linkpb"
	"waypoint/api/machinepb"
	"waypoint/api/runnerpb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/pace"
	"waypoint/internal/task"
)

const (
	// lookInterval is the pause between two looks at the machines.
	lookInterval = 250 * time.Millisecond
	// askAfter is how long a machine may be silent before its machine service is asked.
	askAfter = 500 * time.Millisecond
	// calmInterval is how often all machine services are asked while nothing is in doubt.
	calmInterval = 2 * time.Second
	// askTimeout is how long an answer may take.
	askTimeout = 750 * time.Millisecond
	// observationLife is how long an observation counts if no newer one arrives.
	observationLife = calmInterval + 2*askTimeout
	// bootGrace is how long a machine may take longer than the others to boot, after all of them were off.
	bootGrace = 45 * time.Second
)

// Task is the task. Every node has one, and the leader runs it.
type Task struct {
	Store *state.Store
	// Server is the name of this node.
	Server string
	// Silence returns for how long a server, which may be this one, has not answered. It is long if it never has.
	Silence func(nodeID string) time.Duration
	// Observe asks the service of a machine until ctx ends. One of release 0.6 answers without an observation. If the
	// last call has failed, isRetry is true.
	Observe func(ctx context.Context, m *machinepb.Machine, isRetry bool) (seen *linkpb.Observation, answers bool)
	// HandOver makes another server the leader.
	HandOver func() error
	Now      func() time.Time // the cluster's time
	Logger   hclog.Logger
}

// Signs is what a leader knows of all machines, by the IDs of their tokens. A machine that is set up again has another
// token, and so does not inherit the silence of its predecessor.
type Signs map[string]*signs

// signs is what a leader knows of one machine. Its signs of life are the answers of its server to Raft, and those of its
// machine service. Its runner is no good for that, because it stays attached for up to 30 s after a power loss.
type signs struct {
	lastAt time.Time // of the last sign of life
	isReal bool      // this leader has seen that sign, and has not just assumed it

	askedAt     time.Time
	hasFailed   bool // the last question has got no answer
	observation *linkpb.Observation
	observedAt  time.Time

	impairedAt time.Time // when the evidence last showed an impairment
}

// Run works as the leader until ctx ends.
func (t Task) Run(ctx context.Context, term leader.Term) error {
	known := Signs{}
	for ctx.Err() == nil {
		if !t.Check(ctx, term, known) {
			t.awaitNeed(ctx)
		}
		_ = task.Sleep(ctx, pace.UntilBeat(lookInterval)) // The loop checks ctx.
	}
	return ctx.Err()
}

// needsChecks reports whether volumes or apps would leave a machine that fails, or have to return to one.
func needsChecks(tx *state.Tx) bool {
	isOnProbation := func(m *machinepb.Machine) bool { return m.GetDrain().IsAutomatic() }
	return tx.HasCopies() || tx.Evacuates() || slices.ContainsFunc(tx.Machines(), isOnProbation)
}

func (t Task) awaitNeed(ctx context.Context) {
	changes := state.NewWatchSet()
	if !needsChecks(t.Store.Read().Watch(changes)) {
		_ = changes.Wait(ctx) // The caller checks ctx.
	}
}

// Check looks at the machines once, and takes the steps that are due. It updates known, which is empty at the start of
// a term. It returns false if no check is needed until the state changes.
func (t Task) Check(ctx context.Context, term leader.Term, known Signs) bool {
	if tx := t.Store.Read(); !needsChecks(tx) {
		clear(known)
		if isNews(tx.Machines(), nil) || recordedRoles(tx.Machines()) != (Roles{}) {
			t.apply(ctx, term, record(tx, nil, Roles{}))
			return true
		}
		return false
	}
	hasAsked := t.look(ctx, t.Store.Read(), known)

	// A commit can take seconds, in which nobody is asked. That time is no silence of the machines.
	lookedAt := t.Now()

	// The roles depend on all projects, so they are only reconsidered when there are new observations.
	tx := t.Store.Read()
	roles := recordedRoles(tx.Machines())
	if hasAsked {
		roles = AssignRoles(t.describe(tx, known, lookedAt), roles)
	}

	// An impairment leads to a drain, and that to a takeover. None of them should wait for the next look.
	const steps = 3
	for range steps {
		if ctx.Err() != nil || !t.step(ctx, term, known, roles, lookedAt) {
			break
		}
	}
	return true
}

// step records the conditions, or else acts on the recorded ones. It reports whether it has changed the state.
func (t Task) step(ctx context.Context, term leader.Term, known Signs, roles Roles, lookedAt time.Time) (changed bool) {
	tx := t.Store.Read()
	conditions := Judge(t.describe(tx, known, lookedAt))
	for _, m := range tx.Machines() {
		if s := known[m.GetTokenId()]; s != nil && conditions[m.GetName()].IsEvident {
			s.impairedAt = lookedAt
		}
	}

	if isNews(tx.Machines(), conditions) || roles != recordedRoles(tx.Machines()) {
		if t.hasHandedOver(tx, conditions) {
			return false
		}
		return t.apply(ctx, term, record(tx, conditions, roles))
	}

	for _, kind := range Plan(tx, t.Now()) {
		changed = t.apply(ctx, term, kind) || changed
	}
	return changed
}

// hasHandedOver passes the leadership on if this server's machine is about to be drained for a broken link. The next
// leader reaches all other servers, and finds the same.
func (t Task) hasHandedOver(tx *state.Tx, conditions map[string]Condition) bool {
	isNewlyImpaired := func(m *machinepb.Machine) bool {
		isOwn := m.GetServer() == t.Server && m.GetImpairment() == nil
		return isOwn && conditions[m.GetName()].Impairment.IsOfLink() && tx.AutomaticDrainObstacle(m) == ""
	}
	if !slices.ContainsFunc(tx.Machines(), isNewlyImpaired) {
		return false
	}

	t.Logger.Warn("this server's machine is impaired, so another server should lead")
	return t.HandOver() == nil
}

func (t Task) apply(ctx context.Context, term leader.Term, kind commandpb.Kind) (succeeded bool) {
	command := &commandpb.Command{Kind: kind}
	t.Logger.Info("the health of machines calls for a step", "step", command.String())

	_, err := term.Apply(ctx, command)
	if err != nil && ctx.Err() == nil && !errs.Is(err, errs.StaleAttempt) {
		t.Logger.Warn("cannot act on the health of machines, retrying", "error", err)
	}
	return err == nil
}

// look updates the signs of life and the observations of all machines. It reports whether it has asked any.
func (t Task) look(ctx context.Context, tx *state.Tx, known Signs) (hasAsked bool) {
	now := t.Now()
	isInDoubt := false
	for _, m := range tx.Machines() {
		s := t.noteServer(tx, m, known, now)
		isSilent := m.GetServer() != "" && now.Sub(s.lastAt) >= askAfter
		hasDoubts := s.observation.GetInDoubt() || slices.ContainsFunc(s.observation.GetContacts(), hasMisses)
		isInDoubt = isInDoubt || isSilent || s.hasFailed || hasDoubts
	}

	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var answers task.WaitGroup
	defer answers.Wait()
	for _, m := range tx.Machines() {
		s := known[m.GetTokenId()]
		pause := calmInterval
		if isInDoubt {
			pause = askAfter
		}
		if now.Sub(s.lastAt) < askAfter && now.Sub(s.askedAt) < pause {
			continue
		}

		s.askedAt, hasAsked = now, true
		answers.Go(func() {
			seen, answers := t.Observe(asking, m, s.hasFailed)
			s.hasFailed = !answers
			if answers {
				s.lastAt, s.isReal = t.Now(), true
				s.observation, s.observedAt = seen, t.Now()
			}
		})
	}
	return hasAsked
}

func hasMisses(c *linkpb.Contact) bool { return c.GetMisses() > 0 }

// noteServer returns the signs of a machine, with the last answer of its server.
func (t Task) noteServer(tx *state.Tx, m *machinepb.Machine, known Signs, now time.Time) *signs {
	s := known[m.GetTokenId()]
	if s == nil {
		s = assume(m, now)
		known[m.GetTokenId()] = s
	}

	if node := tx.NodeByName(m.GetServer()); node != nil {
		silence := t.Silence(node.GetId())
		if silence < downAfter && now.Add(-silence).After(s.lastAt) {
			s.lastAt, s.isReal = now.Add(-silence), true
		}
	}
	return s
}

// assume returns the signs of a machine that this leader looks at for the first time. If the machine was the previous
// leader, an election has followed its last sign of life within a second.
func assume(m *machinepb.Machine, now time.Time) *signs {
	s := &signs{lastAt: now, impairedAt: now}
	if m.GetDownSince() != nil {
		s.lastAt = m.GetDownSince().AsTime().Add(-downAfter)
	}
	return s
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

// describe returns all that Judge goes by.
func (t Task) describe(tx *state.Tx, known Signs, now time.Time) World {
	w := World{Now: now, BeforeVersion10: tx.Meta().NodeVersion < 10}
	w.PassesLead = tx.PassesLead()
	isBooting := t.isBooting(tx)
	for _, m := range tx.Machines() {
		s := known[m.GetTokenId()]
		if s == nil {
			s = assume(m, now) // It was registered during the look.
		}

		described := Machine{
			Row:            m,
			Silence:        now.Sub(s.lastAt),
			MayBeBooting:   isBooting && !s.isReal && !m.GetLost(),
			SinceLastFault: now.Sub(s.impairedAt),
			Leads:          m.GetServer() == t.Server,
			Evacuating:     tx.MachineStatus(m.GetName()).Evacuating,
			Manages:        tx.MachineRunner(m.GetName()).GetSwarmRole() == runnerpb.SwarmRole_SWARM_ROLE_MANAGER,
			Work:           func() Work { return workOn(tx, m.GetName(), now) },
		}
		if now.Sub(s.observedAt) < observationLife {
			described.Observation = s.observation
		}
		w.Machines = append(w.Machines, described)
	}
	return w
}

// toProto returns nil for a healthy machine.
func (c Condition) toProto() *commandpb.MachineHealth_Condition {
	if !c.Silent && c.Impairment == nil {
		return nil
	}
	return &commandpb.MachineHealth_Condition{
		Silent: c.Silent, Lost: c.Lost, Impairment: c.Impairment, CannotHandOver: c.CannotHandOver,
	}
}

// record returns the command that records conditions and roles.
func record(tx *state.Tx, conditions map[string]Condition, roles Roles) commandpb.Kind {
	health := &commandpb.MachineHealth{
		Conditions: map[string]*commandpb.MachineHealth_Condition{}, SwarmLeader: roles.SwarmLeader, Spare: roles.Spare,
	}
	for _, m := range tx.Machines() {
		if condition := conditions[m.GetName()].toProto(); condition != nil {
			health.Conditions[m.GetName()] = condition
		}
	}

	if tx.Meta().NodeVersion < 10 {
		return forVersion9(health)
	}
	return &commandpb.Command_MachineHealth{MachineHealth: health}
}

// forVersion9 returns the command that servers of release 0.7 understand.
func forVersion9(health *commandpb.MachineHealth) commandpb.Kind {
	advance := &commandpb.CopiesAdvance{Impaired: map[string]*machinepb.Impairment{}}
	for _, name := range slices.Sorted(maps.Keys(health.GetConditions())) {
		condition := health.GetConditions()[name]
		if condition.IsDown() {
			advance.Down = append(advance.Down, name)
		}
		if condition.MustFailOver() {
			advance.Lost = append(advance.Lost, name)
		}
		if condition.GetImpairment() != nil {
			advance.Impaired[name] = condition.GetImpairment()
		}
	}
	return &commandpb.Command_CopiesAdvance{CopiesAdvance: advance}
}

// isNews reports whether the rows of the machines differ from the conditions.
func isNews(machines []*machinepb.Machine, conditions map[string]Condition) bool {
	return slices.ContainsFunc(machines, func(m *machinepb.Machine) bool {
		found, status := conditions[m.GetName()].toProto(), state.StatusOf(m)
		isSame := found.IsDown() == !status.Reachable && found.MustFailOver() == status.Lost
		return !isSame || !proto.Equal(found.GetImpairment(), recorded(m))
	})
}
