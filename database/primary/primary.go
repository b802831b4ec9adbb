// Package primary prepares the commands that users run in the primary of a database, from the command line or the web
// UI. It knows only the database's status, and makes no calls.
package primary

import (
	"fmt"
	"time"

	"waypoint/api/databasepb"
	"waypoint/api/execpb"
	"waypoint/database"
	"waypoint/database/engines"
	"waypoint/errs"
	"waypoint/internal/ids"
)

// Of returns a database's primary, if commands can run in it.
func Of(status *databasepb.Status) (*databasepb.MemberStatus, error) {
	primary := status.With(databasepb.Role_ROLE_PRIMARY)
	switch {
	case primary == nil:
		return nil, errs.New(errs.Unavailable, `%s; see "waypoint logs -app=%s"`,
			status.GetSummary(), status.GetDatabase().Name())
	case primary.GetInstanceId() == "":
		return nil, errs.New(errs.Unavailable, "its primary, %s, is not connected to a server now",
			primary.GetMember().GetName())
	}
	return primary, nil
}

// Session returns the exec session that runs an action of the database's engine in its primary.
func Session(status *databasepb.Status, action string, args ...string) (*execpb.Open, error) {
	primary, err := Of(status)
	if err != nil {
		return nil, fmt.Errorf("database %s: %w", status.GetDatabase().Name(), err)
	}
	return &execpb.Open{
		SessionId:  ids.New(),
		App:        status.GetDatabase().GetApp(),
		InstanceId: primary.GetInstanceId(),
		Argv:       database.Command(action, args...),
	}, nil
}

// SwitchoverLimit is how long a database may take to confirm writes again after its primary has handed over.
const SwitchoverLimit = 2 * time.Minute

// Switchover returns the exec session in which the primary hands over. It refuses if no replica could take over.
func Switchover(status *databasepb.Status) (*execpb.Open, error) {
	open, err := Session(status, database.ActionSwitchover)
	if err != nil {
		return nil, err
	}
	db := status.GetDatabase()
	if status.With(engines.TraitsOf(db).Standby()) == nil {
		return nil, errs.New(errs.Conflict, "database %s has no replica that could take over: %s",
			db.Name(), status.GetSummary())
	}
	return open, nil
}

// HasSwitched reports whether another member than before is the primary, and has a replica that could take over.
func HasSwitched(before, now *databasepb.Status) bool {
	former := before.With(databasepb.Role_ROLE_PRIMARY).GetMember()
	present := now.With(databasepb.Role_ROLE_PRIMARY).GetMember()
	standby := now.With(engines.TraitsOf(before.GetDatabase()).Standby())
	return present != nil && present.GetName() != former.GetName() && standby != nil
}
