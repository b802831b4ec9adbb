package fsm

import (
	"google.golang.org/protobuf/proto"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/machinepb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// Short names for the reasons and phases of a machine's drain.
const (
	forManual   = machinepb.Drain_REASON_MANUAL
	forReboot   = machinepb.Drain_REASON_REBOOT
	forShutdown = machinepb.Drain_REASON_SHUTDOWN
	forUpgrade  = machinepb.Drain_REASON_UPGRADE
	forImpaired = machinepb.Drain_REASON_IMPAIRED

	draining = machinepb.Drain_PHASE_DRAINING
	drained  = machinepb.Drain_PHASE_DRAINED
	resuming = machinepb.Drain_PHASE_RESUMING
)

// machineDrain starts a drain, or combines the request with the drain that the machine has.
func machineDrain(o *op, c *commandpb.MachineDrain) (*commandpb.Result, error) {
	if err := checkDrainRequest(o, c); err != nil {
		return nil, err
	}
	old, err := registeredMachine(o, c.GetName())
	if err != nil {
		return nil, err
	}
	if endsWithBoot(c.GetReason()) && old.GetFacts().GetBootId() == "" {
		return nil, errNeverReported(old.GetName())
	}
	if err := takeDrainLock(o, c); err != nil {
		return nil, err
	}
	asked := &machinepb.Drain{
		Id:        c.GetId(),
		Reason:    c.GetReason(),
		Phase:     draining,
		BootId:    old.GetFacts().GetBootId(),
		StartedAt: o.now,
		PhaseAt:   o.now,
		Force:     c.GetForce(),
	}
	row := proto.CloneOf(old)
	row.Drain, err = combineDrains(old.GetName(), row.GetDrain(), asked)
	if err != nil {
		return nil, err
	}
	if c.GetReason() == forImpaired {
		noteAutomaticDrain(o, row)
	}
	// The only machine of a cluster is always rebooted with force, so it takes a second request to end the waiting.
	isUrgent := c.GetReason() == forShutdown || (c.GetForce() && old.GetDrain().GetPostponed())
	row.Drain.Postponed = !isUrgent && isPostponed(o, row)
	if old.GetDrain().GetPostponed() && !row.GetDrain().GetPostponed() {
		enterPhase(o, row.GetDrain(), draining) // Its patience counts from now.
	}
	if proto.Equal(row, old) {
		return unchanged(row.GetName()), nil
	}
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

func errNeverReported(machine string) error {
	return errs.New(errs.Conflict, "the machine service of %s has never reported, so it cannot restart the "+
		"machine: see \"systemctl status waypoint-machine\" there", machine)
}

// isPostponed reports whether the drain in a machine's new row must not begin yet. Once it has begun, the machine takes
// no more jobs, so it could wait forever for one that reverts an update.
func isPostponed(o *op, row *machinepb.Machine) bool {
	reason := row.GetDrain().GetReason()
	canWait := state.StatusOf(row).IsHealthy() && (reason == forManual || reason == forReboot)
	return canWait && o.MachineStatus(row.GetName()).Schedulable && len(o.DelayingDrain(row.GetName())) > 0
}

// beginPostponedDrain lets a drain begin when the last job that it has waited for has ended.
func beginPostponedDrain(o *op) {
	m := o.MachineWithDrain()
	if !m.GetDrain().GetPostponed() || isPostponed(o, m) {
		return
	}
	row := proto.CloneOf(m)
	row.Drain.Postponed = false
	enterPhase(o, row.GetDrain(), draining)
	state.Put(o.WriteTx, row)
}

// checkDrainRequest refuses an incomplete command, and one that asks for more than a machine service may.
func checkDrainRequest(o *op, c *commandpb.MachineDrain) error {
	lastReason := forUpgrade
	if o.active(nodeVersion9) {
		lastReason = forImpaired
	}
	if c.GetId() == "" || c.GetReason() < forManual || c.GetReason() > lastReason {
		return errs.New(errs.Invalid, "a drain needs an ID and a known reason")
	}
	if c.GetReason() == forImpaired {
		return checkAutomaticDrain(o, c.GetName())
	}
	if o.caller.kind() != authpb.TokenKind_TOKEN_KIND_MACHINE {
		return nil
	}
	own := o.MachineOfToken(o.caller.token.GetId())
	if own == nil || own.GetName() != c.GetName() || c.GetReason() != forShutdown || c.GetForce() {
		return errs.New(errs.PermissionDenied,
			"a machine service may only drain its own machine, for a shutdown, and without force")
	}
	return nil
}

// endsWithBoot reports whether a drain for the reason is over when the machine has booted again.
func endsWithBoot(reason machinepb.Drain_Reason) bool {
	return reason == forReboot || reason == forShutdown
}

// takeDrainLock refuses the command while another machine has a drain. With force, it drops a drain that may never
// end: that of a machine which is down or resuming, and one that no admin has asked for.
func takeDrainLock(o *op, c *commandpb.MachineDrain) error {
	for _, holder := range o.MachinesWithDrains() {
		// checkAutomaticDrain has found that the cluster can spare both machines.
		mayShare := c.GetReason() == forImpaired && holder.GetDrain().GetPhase() != resuming
		if holder.GetName() == c.GetName() || mayShare || continuesDrain(o, c) {
			continue
		}
		if err := takeLockFrom(o, c, holder); err != nil {
			return err
		}
	}
	return nil
}

// continuesDrain reports whether a command is about the machine that has the planned drain, whatever else has failed.
func continuesDrain(o *op, c *commandpb.MachineDrain) bool {
	drain := o.Machine(c.GetName()).GetDrain()
	return drain != nil && !drain.IsAutomatic() && drain.GetPhase() != resuming
}

// takeLockFrom is takeDrainLock for one other machine.
func takeLockFrom(o *op, c *commandpb.MachineDrain, holder *machinepb.Machine) error {
	name := holder.GetName()
	drain := holder.GetDrain()
	down := o.MachineRunner(name) == nil
	if c.GetForce() && (down || drain.GetPhase() == resuming || drain.GetReason() == forShutdown) {
		dropDrain(o, holder)
		return nil
	}
	remedy := "run \"waypoint machine resume " + name + "\" first"
	switch {
	case down:
		remedy = "wait until it is back; if it is gone, replace or remove it, or use -force, " +
			"after which it gets work again whenever it returns"
	case drain.GetPhase() == resuming:
		remedy = "\"waypoint machine list\" shows what it waits for, and -force does not wait"
	case drain.GetReason() == forShutdown:
		remedy = "wait until it is back, or use -force"
	case drain.GetReason() == forReboot:
		remedy = "wait until it is back"
	}
	return errs.New(errs.Conflict, "machine %s %s, and only one machine is drained at a time: %s",
		name, describeDrain(drain), remedy)
}

// describeDrain completes a sentence about the machine that has the drain.
func describeDrain(drain *machinepb.Drain) string {
	if drain.GetPhase() == resuming {
		return "is resuming"
	}
	switch drain.GetReason() {
	case forReboot:
		return "is drained for a reboot"
	case forShutdown:
		return "is drained for a shutdown"
	case forUpgrade:
		return "is drained for an upgrade"
	case forImpaired:
		return "is drained because of a fault"
	}
	return "is drained"
}

// combineDrains returns the drain of the named machine after a request for a new one. It changes neither argument.
// Whatever else is asked for, a machine that an admin has drained stays drained until an admin resumes it.
func combineDrains(name string, has, asked *machinepb.Drain) (*machinepb.Drain, error) {
	was, wanted := has.GetReason(), asked.GetReason()
	switch {
	case has == nil:
		return asked, nil
	case has.GetPhase() == resuming && was == forShutdown && wanted == forShutdown:
		return shutdownAgain(name, has, asked)
	case has.GetPhase() == resuming, was == forImpaired: // What an admin asks for may be the cure.
		return asked, nil
	case was == wanted: // Repeating a drain with force is the way to end its waiting.
		again := proto.CloneOf(has)
		again.Force = has.GetForce() || asked.GetForce()
		return again, nil
	case was == forManual && wanted == forReboot:
		return staying(asked), nil
	case was == forReboot && wanted == forManual:
		return staying(has), nil
	case was == forManual, was == forReboot && wanted == forShutdown:
		return has, nil
	case wanted == forUpgrade, was == forUpgrade && wanted == forReboot:
		// A machine must not go down while its programs are being replaced.
		return nil, errs.New(errs.Conflict, "machine %s %s: wait for that, or run \"waypoint machine resume %s\" first",
			name, describeDrain(has), name)
	}
	return asked, nil
}

// staying returns a copy of a drain for a reboot, after which the machine stays drained.
func staying(drain *machinepb.Drain) *machinepb.Drain {
	drain = proto.CloneOf(drain)
	drain.Stays = true
	return drain
}

// shutdownAgain returns the drain of a machine that shuts down before it has resumed from its last shutdown. The
// drain keeps the first one's start, so that a machine service cannot hold the lock with a series of shutdowns.
func shutdownAgain(name string, has, asked *machinepb.Drain) (*machinepb.Drain, error) {
	if asked.GetStartedAt().AsTime().Sub(has.GetStartedAt().AsTime()) >= state.ShutdownLimit {
		return nil, errs.New(errs.Conflict, "machine %s has not resumed from its last shutdown yet", name)
	}
	drain := proto.CloneOf(asked)
	drain.StartedAt = has.GetStartedAt()
	return drain, nil
}

// dropDrain frees the lock without waiting for the machine. The leader gives the machine its work back whenever
// the machine returns, because the machine then lacks its share in that boot.
func dropDrain(o *op, machine *machinepb.Machine) {
	row := proto.CloneOf(machine)
	row.Drain = nil
	row.SpreadBootId = ""
	state.Put(o.WriteTx, row)
}

// enterPhase begins a phase of a drain that is not in the state yet.
func enterPhase(o *op, drain *machinepb.Drain, phase machinepb.Drain_Phase) {
	drain.Phase = phase
	drain.Postponed = drain.GetPostponed() && phase == draining
	drain.PhaseAt = o.now
	drain.Waiting = nil
	drain.Error = ""
}

// noteBoot moves the drain in a machine's new row on if the machine has booted since the drain began. The phase
// does not matter: a machine that went down while it was still draining must not be rebooted again.
func noteBoot(o *op, row *machinepb.Machine) {
	drain := row.GetDrain()
	boot := row.GetFacts().GetBootId()
	switch {
	case drain == nil, drain.GetBootId() == boot, drain.GetPhase() == resuming:
	case drain.GetReason() == forManual, drain.GetStays(), drain.Installs():
		// The machine's server and runner have started anew, so the leader drains them again. A machine that was
		// installing updates may have only half of them.
		drain.Reason = forManual
		drain.Stays = false
		drain.BootId = boot
		enterPhase(o, drain, draining)
	case endsWithBoot(drain.GetReason()):
		enterPhase(o, drain, resuming)
	}
}

// machineResume lets the leader give a machine its work back.
func machineResume(o *op, c *commandpb.MachineResume) (*commandpb.Result, error) {
	old, err := registeredMachine(o, c.GetName())
	if err != nil {
		return nil, err
	}
	if old.GetDrain() == nil || old.GetDrain().GetPhase() == resuming {
		return unchanged(old.GetName()), nil
	}
	if old.GetDrain().Installs() {
		return nil, errs.New(errs.Conflict, "machine %s is installing updates, and resumes by itself: "+
			`"waypoint machine patch" shows the progress`, old.GetName())
	}
	resume(o, old)
	return done(old.GetName()), nil
}

// resume begins the last phase of a machine's drain.
func resume(o *op, machine *machinepb.Machine) {
	row := proto.CloneOf(machine)
	row.Drain.Stays = false
	if row.GetImpairment() != nil {
		row.Impairment.Overruled = true
	}
	enterPhase(o, row.GetDrain(), resuming)
	state.Put(o.WriteTx, row)
}

// machineProgress records how far the leader is with a machine.
func machineProgress(o *op, c *commandpb.MachineProgress) (*commandpb.Result, error) {
	if err := o.leaderOnly(); err != nil {
		return nil, err
	}
	old, err := registeredMachine(o, c.GetName())
	if err != nil {
		return nil, err
	}
	if old.GetDrain().GetId() != c.GetDrainId() || old.GetDrain().GetPhase() != c.GetPhase() {
		return nil, errs.New(errs.StaleAttempt, "the report is about another drain of machine %s, or another phase",
			old.GetName())
	}
	row := proto.CloneOf(old)
	if c.GetSpreadBootId() != "" {
		row.SpreadBootId = c.GetSpreadBootId()
	}
	switch drain := row.GetDrain(); {
	case drain == nil:
	case c.GetDone() && drain.GetPhase() == draining && !drain.GetPostponed():
		enterPhase(o, drain, drained)
	case c.GetDone() && drain.GetPhase() == resuming:
		row.Drain = nil
	default:
		drain.Waiting = c.GetWaiting()
		drain.Error = c.GetError()
	}
	if proto.Equal(row, old) {
		return unchanged(row.GetName()), nil
	}
	state.Put(o.WriteTx, row)
	return done(row.GetName()), nil
}

// recoverDrain ends the drains in a state from which the cluster is recovered on one server. That server's machine
// must carry all work now, and no machine may reboot because an old state says so.
func recoverDrain(o *op, server string) {
	for _, machine := range o.MachinesWithDrains() {
		drain := machine.GetDrain()
		switch {
		case machine.GetServer() == server:
			resume(o, machine)
		case drain.GetReason() == forManual && drain.GetPhase() != resuming:
		case drain.GetStays():
			row := proto.CloneOf(machine)
			row.Drain.Reason = forManual
			row.Drain.Stays = false
			state.Put(o.WriteTx, row)
		default:
			dropDrain(o, machine)
		}
	}
}
