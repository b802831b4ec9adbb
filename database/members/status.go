package members

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/database/engines"
	"waypoint/fsm/state"
	"waypoint/internal/backup"
)

// Status returns how a database is.
func Status(tx *state.Tx, db *databasepb.Database, now time.Time) *databasepb.Status {
	status := &databasepb.Status{Database: proto.CloneOf(db), BackupAlarm: Alarm(db, now).Message}
	status.Database.Sealed = nil
	observed, synchronous := Observe(tx, db)
	status.Synchronous = synchronous
	instances := attached(tx, db)
	for _, member := range db.GetSpec().GetPlacement().GetMembers() {
		s := observed[member.GetName()].Status
		id := instances[member.GetName()].GetId()
		reports := s != nil
		connected := id != ""
		switch {
		case reports && !connected:
			// A report outlives its member by the lease's TTL, which begins again when the servers return from a power
			// loss.
			s = &databasepb.MemberStatus{State: "not connected", Unconfirmed: true}
		case reports:
		case connected:
			s = &databasepb.MemberStatus{State: "not reporting"}
		default:
			s = &databasepb.MemberStatus{State: "down"}
		}
		s.Member = member
		s.InstanceId = id
		status.Members = append(status.Members, s)
	}
	status.Summary, status.Healthy = summarize(status)
	if tx.IsBlocked(db) {
		status.Summary += "; an upgrade keeps its clients out"
	}
	return status
}

// FormerPrimary returns the index of the member from which the primary has taken over, and when. The index is -1 if
// no such member is known.
func FormerPrimary(tx *state.Tx, status *databasepb.Status) (int, time.Time) {
	primary := status.With(databasepb.Role_ROLE_PRIMARY)
	if primary.GetTimeline() <= 1 {
		return -1, time.Time{}
	}
	observed, _ := Observe(tx, status.GetDatabase())
	promotion := observed[primary.GetMember().GetName()].Promotion
	name := cmp.Or(promotion.From, status.GetMembers()[0].GetMember().GetName())
	if promotion.At.IsZero() || name == primary.GetMember().GetName() {
		return -1, time.Time{}
	}
	isFormer := func(m *databasepb.MemberStatus) bool { return m.GetMember().GetName() == name }
	return slices.IndexFunc(status.GetMembers(), isFormer), promotion.At
}

// Alarm says what is wrong with a database's backups. Changes are archived all the time, so unlike with a volume,
// each failure is an alarm until a backup has worked again.
func Alarm(db *databasepb.Database, now time.Time) backup.Alarm {
	if db.GetSpec().GetDisposable() || db.IsStopped() {
		return backup.Alarm{}
	}
	if db.GetState() == databasepb.State_STATE_CREATING { // no backup is due yet, however long a restore takes
		return backup.Alarm{}
	}
	s := db.GetBackups().GetStatus()
	alarm := backup.Check(s, db.GetSpec().GetBackupEvery().AsDuration(), now)
	failure := s.GetBackupFailure()
	lastBackupFailed := failure != nil && failure.GetAt().AsTime().After(s.GetBackedUpAt().AsTime())
	if lastBackupFailed && !alarm.BackupLate {
		alarm.BackupLate = true
		alarm.Message = "backups fail: " + failure.GetError()
	}
	return alarm
}

// attached returns the newest attached instance of each member.
func attached(tx *state.Tx, db *databasepb.Database) map[string]*deploymentpb.Instance {
	newest := map[string]*deploymentpb.Instance{}
	// The instances are sorted by their IDs, which begin with the time of the start.
	for _, i := range tx.InstancesOfDeployment(db.GetId()) {
		if i.GetState() == deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED {
			newest[i.GetHost()] = i
		}
	}
	return newest
}

func summarize(status *databasepb.Status) (text string, healthy bool) {
	var problems []string
	for _, m := range status.GetMembers() {
		if m.GetRole() == databasepb.Role_ROLE_UNSPECIFIED {
			member := m.GetMember()
			problems = append(problems, fmt.Sprintf("%s on %s: %s", member.GetName(), member.GetHost(), m.GetState()))
		}
	}
	withProblems := func(headline string) string { return strings.Join(append([]string{headline}, problems...), "; ") }
	total := len(status.GetMembers())
	primary := status.With(databasepb.Role_ROLE_PRIMARY)
	state := status.GetDatabase().GetState()
	switch {
	case state == databasepb.State_STATE_DESTROYING:
		return "being destroyed", false
	case status.GetDatabase().IsStopped():
		return fmt.Sprintf(`stopped since a restore replaced it; "waypoint database repair %s" starts it`, status.GetDatabase().Name()), true
	case status.GetDatabase().GetRename().GetPending():
		return withProblems(`not restarted under this name yet: repeat "waypoint database replace"`), false
	case primary == nil && state == databasepb.State_STATE_CREATING:
		return "being created", false
	case primary == nil:
		return withProblems("no primary"), false
	case total == 1:
		return "1 member, on " + primary.GetMember().GetHost(), true
	}
	text = fmt.Sprintf("%d of %d members, primary on %s", total-len(problems), total, primary.GetMember().GetHost())
	inSync := status.Count(engines.TraitsOf(status.GetDatabase()).Standby())
	wanted := int(status.GetDatabase().GetSpec().GetPlacement().GetSyncReplicas())
	staying := slices.DeleteFunc(slices.Clone(status.GetMembers()), (*databasepb.MemberStatus).GetDraining)
	switch {
	case inSync == 0:
		problems = append(problems, "no replica is in sync")
	case inSync < min(wanted, len(staying)-1) && len(problems) == 0:
		problems = append(problems, fmt.Sprintf("only %d of %d replicas is in sync", inSync, wanted))
	}
	return withProblems(text), len(problems) == 0
}
