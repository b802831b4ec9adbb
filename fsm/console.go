package fsm

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/commandpb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/fsm/state"
)

// maxConsoleLeases is how many sessions an instance can have.
const maxConsoleLeases = 32

// consoleLease begins, renews or ends the lease of a session, and drops the leases that have expired.
func consoleLease(o *op, c *commandpb.ConsoleLease) (*commandpb.Result, error) {
	row := proto.CloneOf(o.Deployment(c.GetId()))
	now := o.now.AsTime()
	isOver := func(l *deploymentpb.Console_Lease) bool {
		return l.GetSessionId() == c.GetSessionId() || !l.GetUntil().AsTime().After(now)
	}
	wasOpen := row.GetConsole().IsOpen(now)
	console := &deploymentpb.Console{Since: row.GetConsole().GetSince()}
	console.Leases = slices.DeleteFunc(row.GetConsole().GetLeases(), isOver)
	if !c.GetEnd() {
		if !wasOpen {
			if err := checkConsoleBegins(o, row); err != nil {
				return nil, err
			}
			console.Since = o.now
		}
		if c.GetSessionId() == "" || len(console.Leases) >= maxConsoleLeases {
			return nil, errs.New(errs.Invalid, "a console has at most %d sessions, each with an ID", maxConsoleLeases)
		}
		until := timestamppb.New(now.Add(deploymentpb.ConsoleLease))
		console.Leases = append(console.Leases, &deploymentpb.Console_Lease{SessionId: c.GetSessionId(), Until: until})
		slices.SortFunc(console.Leases, func(a, b *deploymentpb.Console_Lease) int {
			return strings.Compare(a.GetSessionId(), b.GetSessionId())
		})
	}
	row.Console = nil
	if len(console.Leases) > 0 {
		row.Console = console
	}
	state.Put(o.WriteTx, row)
	return done(c.GetId()), nil
}

// checkConsoleBegins refuses a console that would stop an app which works, or repeat one that runs only once.
func checkConsoleBegins(o *op, d *deploymentpb.Deployment) error {
	isReady := func(i *deploymentpb.Instance) bool { return i.GetPhase() == deploymentpb.Phase_PHASE_READY }
	var refusal error
	switch {
	case d.GetStatus() == deploymentpb.Status_STATUS_DESTROYED || d.GetStatus() == deploymentpb.Status_STATUS_RUNNING:
		refusal = errs.New(errs.Conflict, "v%d is being deployed, or is destroyed", d.GetSequence())
	case slices.ContainsFunc(o.AttachedInstances(d.GetId()), isReady):
		refusal = errs.New(errs.Conflict, "v%d has an instance that is ready: repeat the command", d.GetSequence())
	}
	return cmp.Or(refusal, checkRepeatable(d))
}
