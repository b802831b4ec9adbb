package members

import (
	"fmt"
	"slices"
	"time"

	"waypoint/api/databasepb"
	"waypoint/database/engines"
	"waypoint/fsm/state"
)

// caughtUpBytes is the lag up to which a replica counts as caught up. Members report their positions at different
// moments, so under load even a replica that keeps up shows some lag.
const caughtUpBytes = 16 << 20

// Draining returns the names of a database's members whose machines are being drained or are drained. These give up
// their roles. The only member of a database has nobody to give them to.
func Draining(tx *state.Tx, db *databasepb.Database) (names []string) {
	all := db.GetSpec().GetPlacement().GetMembers()
	if len(all) < 2 {
		return nil
	}
	for _, member := range all {
		if tx.MachineStatus(member.GetHost()).Evacuating {
			names = append(names, member.GetName())
		}
	}
	return names
}

// onSpare returns the name of a database's member on the spare machine, or "".
func onSpare(tx *state.Tx, db *databasepb.Database) string {
	for _, member := range db.GetSpec().GetPlacement().GetMembers() {
		if tx.Machine(member.GetHost()).GetSpare() {
			return member.GetName()
		}
	}
	return ""
}

// Leaving returns what must still happen before the databases can lose their members on a machine, as lines for
// display. It does not wait for members on other machines that are down, since a drain can be forced.
func Leaving(tx *state.Tx, host string, now time.Time) []string {
	return waitingOn(tx, host, now, leaving)
}

// Rejoining returns a line for each member on a machine that runs, but does not follow its primary yet. A former
// primary may be rewinding its data, and would have to be repaired if it were killed meanwhile.
func Rejoining(tx *state.Tx, host string, now time.Time) []string {
	return waitingOn(tx, host, now, rejoining)
}

func rejoining(status *databasepb.Status, member *databasepb.MemberStatus) string {
	hasRole := member.GetRole() != databasepb.Role_ROLE_UNSPECIFIED
	if hasRole || !runs(member) || member.GetFailed() || status.With(databasepb.Role_ROLE_PRIMARY) == nil {
		return ""
	}
	return member.GetMember().GetName() + " does not follow the primary yet"
}

// Returning returns what must still happen until the members on a machine serve again, and their databases can lose
// another member, as lines for display.
func Returning(tx *state.Tx, host string, now time.Time) []string {
	return waitingOn(tx, host, now, returning)
}

// waitingOn asks for each member on a machine what it waits for.
func waitingOn(
	tx *state.Tx, host string, now time.Time, waitsFor func(*databasepb.Status, *databasepb.MemberStatus) string,
) []string {
	var lines []string
	for _, db := range tx.Databases(nil) {
		if db.GetState() != databasepb.State_STATE_READY || db.IsStopped() {
			continue
		}
		status := Status(tx, db, now)
		for _, member := range status.GetMembers() {
			if member.GetMember().GetHost() != host {
				continue
			}
			if text := waitsFor(status, member); text != "" {
				lines = append(lines, fmt.Sprintf("database %s/%s: %s", db.GetApp().GetProject(), db.Name(), text))
			}
		}
	}
	return lines
}

// leaving returns why a database still needs a member, or "".
func leaving(status *databasepb.Status, member *databasepb.MemberStatus) string {
	others := runningBeside(status, member)
	if !runs(member) || len(others) == 0 {
		return ""
	}
	standby := engines.TraitsOf(status.GetDatabase()).Standby()
	isStandby := func(m *databasepb.MemberStatus) bool { return m.GetRole() == standby }
	name := member.GetMember().GetName()
	switch {
	case member.GetRole() == databasepb.Role_ROLE_PRIMARY && !CanHandOver(status):
		return fmt.Sprintf("the replicas of the primary %s are not ready to take over", name)
	case member.GetRole() == databasepb.Role_ROLE_PRIMARY:
		return fmt.Sprintf("the primary %s hands over to a replica", name)
	case status.With(databasepb.Role_ROLE_PRIMARY) == nil:
		return "it has no primary yet"
	case len(others) > 1 && !slices.ContainsFunc(others, isStandby):
		return fmt.Sprintf("no replica other than %s is in sync yet", name)
	}
	return ""
}

// CanHandOver reports whether writes would go on at once after a switchover. The new primary needs a replica too, so
// all replicas that run must have caught up.
func CanHandOver(status *databasepb.Status) bool {
	primary := status.With(databasepb.Role_ROLE_PRIMARY)
	standby := status.With(engines.TraitsOf(status.GetDatabase()).Standby())
	isBehind := func(m *databasepb.MemberStatus) bool { return !caughtUp(m) }
	return primary != nil && standby != nil && !slices.ContainsFunc(runningBeside(status, primary), isBehind)
}

// returning returns why a member is not yet as good as the others, or "".
func returning(status *databasepb.Status, member *databasepb.MemberStatus) string {
	name := member.GetMember().GetName()
	standby := engines.TraitsOf(status.GetDatabase()).Standby()
	switch {
	case member.GetRole() == databasepb.Role_ROLE_UNSPECIFIED:
		return fmt.Sprintf("%s does not serve yet (%s)", name, member.GetState())
	case member.GetDraining():
		return name + " is not ready to take over yet"
	case !caughtUp(member):
		return name + " catches up"
	case len(runningBeside(status, member)) > 0 && status.With(standby) == nil:
		return "no replica is in sync yet"
	}
	return ""
}

// runs reports whether a member is connected, or was until a moment ago.
func runs(m *databasepb.MemberStatus) bool { return m.GetInstanceId() != "" || m.GetUnconfirmed() }

// runningBeside returns the other members that run.
func runningBeside(status *databasepb.Status, member *databasepb.MemberStatus) []*databasepb.MemberStatus {
	return slices.DeleteFunc(slices.Clone(status.GetMembers()), func(m *databasepb.MemberStatus) bool {
		return m == member || !runs(m)
	})
}

func caughtUp(m *databasepb.MemberStatus) bool {
	return m.GetRole() != databasepb.Role_ROLE_UNSPECIFIED && m.GetLagBytes() <= caughtUpBytes
}
