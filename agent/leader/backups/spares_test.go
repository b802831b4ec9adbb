package backups

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/rpc/rpctest"
)

func TestOnlyASpareDatabaseIsDestroyed(t *testing.T) {
	const restore, rollback = "01RESTOREABCD", "01UPDATE/db/01CHECKPOINT"
	for _, c := range []struct {
		what, name, owner string
		rename            *databasepb.Rename
		isDestroyed       bool
	}{
		{"the spare of a restore", "db-rabcd", restore, nil, true},
		{"the spare of a rollback", "db-r1234", rollback, nil, true},
		{"a restored database", "db", restore, nil, false},
		{"a database that a rollback has installed", "db", rollback, &databasepb.Rename{FirstName: "db-r1234"}, false},
		{"a user's database", "db-rabcd", "", nil, false},
	} {
		withBucket(t, func(s shop) {
			rpctest.Put(s.Fixture, &databasepb.Database{
				Id:        "id",
				App:       &apppb.Ref{Project: "shop", App: c.name, Workspace: "default"},
				Spec:      &databasepb.Spec{Origin: &databasepb.Origin{RestoreId: c.owner}},
				Rename:    c.rename,
				CreatedAt: timestamppb.Now(),
			})
			early, _ := nextOfSpares(s.Store.Read(), time.Now().Add(spareAge-time.Second))
			due, _ := nextOfSpares(s.Store.Read(), time.Now().Add(spareAge))
			isUseless := c.isDestroyed && c.owner == rollback // Only a restore that is repeated takes up its spare.
			if (early != nil) != isUseless || (due != nil) != c.isDestroyed {
				s.Fatalf("for %s, %v is due after an hour, and %v before", c.what, due, early)
			}
			if due == nil {
				return
			}
			if work := due.(*commandpb.Command_JobSubmit).JobSubmit.GetSpec().GetDatabase(); work.GetName() != c.name || work.GetForce() {
				s.Errorf("for %s, the job has %v", c.what, work)
			}
			s.Lead(due)
			if again, _ := nextOfSpares(s.Store.Read(), time.Now().Add(spareAge)); again != nil {
				s.Errorf("for %s, a second job is due", c.what)
			}
		})
	}
}
