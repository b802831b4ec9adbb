package history

import (
	"cmp"
	"testing"

	"waypoint/api/checkpointpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestFromWhereADatabaseComesBack(t *testing.T) {
	inDB := func(req *request) *request {
		req.Target = cmp.Or(req.GetTarget(), "db")
		return req
	}

	eachShop(t, map[string]func(shop){
		"the database of a preview has no archive": func(s shop) {
			s.putDatabase("first", "db", func(db *databasepb.Database) { db.Spec.Disposable = true })
			s.refuses(inDB(&request{At: clock("09:00")}), errs.NotFound, "has no backup")
		},
		"the user's clock may be ahead": func(s shop) {
			s.wants(inDB(&request{At: clock("12:05")}), ": DATA_ROLLBACK", "returns to 2030-01-02 12:00:00")
		},
		"a time in the archive does not replace the backup that the user has named": func(s shop) {
			s.keep("KEPT", clock("09:00"), 0)
			p := databasePlanner{s.planner(&request{Id: "KEPT"})}
			p.until = clock("10:00").AsTime()
			source, err := p.chooseForDatabase("db")
			must.NoError(s, err)
			s.want("the time", source.at, clock("09:00").AsTime())
		},
		"Redis has made its backup while the workspace's was saved": func(s shop) {
			s.addRedis("queue", false)
			s.save("SAVED", clock("08:00"), func(c *checkpointpb.Checkpoint) { c.SavedAt = clock("08:05") })
			plan := s.wants(&request{Id: "SAVED", Target: "queue"}, "SAVED: DATABASE_RESTORE DATABASE_REPLACE", "since 2030-01-02 08:00:00")
			s.want("the job's time", plan.GetJobs()[0].GetDatabase().GetAt().AsTime(), clock("08:05").AsTime())
		},
		"Redis drops the writes since its backup, and not since the time that is asked for": func(s shop) {
			s.addRedis("queue", false)
			s.save("SAVED", clock("08:00"), nil)
			s.wants(&request{At: clock("10:00"), Target: "queue"}, ": DATABASE_RESTORE DATABASE_REPLACE", "All writes since 2030-01-02 08:00:00")
		},
		"other backups are read up to a time": func(s shop) {
			s.wants(inDB(&request{At: clock("09:00"), From: "s3://b/p", As: "copy"}), ": DATABASE_RESTORE", "09:00:00 UTC (3h ago), from the backups")
		},
		"another image does not change which backup is meant": func(s shop) {
			s.keep("KEPT", clock("09:00"), 0)
			s.wants(inDB(&request{Id: "KEPT", Image: "postgres:18", As: "copy"}), "KEPT: DATABASE_RESTORE")
		},
		"a copy replaces no database": func(s shop) {
			s.refuses(inDB(&request{At: clock("09:00"), As: "db"}), errs.AlreadyExists, "-as")
		},
		"a replaced database is the way back of a restore": func(s shop) {
			s.putDatabase("former", "db-old", func(db *databasepb.Database) { db.Spec.Replaced = true })
			s.save("SAVED", clock("08:00"), nil)
			s.refuses(&request{Id: "SAVED", Target: "db-old"}, errs.Conflict, "-as=NAME")
		},
	})
}

func TestWhereTheCopyOfADatabaseIsMade(t *testing.T) {
	runsOn := func(want string, change func(shop, *databasepb.Database)) func(shop) {
		return func(s shop) {
			s.putDatabase("first", "db", func(db *databasepb.Database) {
				db.Spec.Placement = &databasepb.Placement{RunnerHost: "a", Members: []*databasepb.Member{{Name: "db-1", Host: "a"}}}
				change(s, db)
			})
			p := databasePlanner{s.planner(&request{})}
			must.NoError(s, p.addDatabaseCopy("db", "copy", databaseSource{holder: p.database("db")}))
			s.want("the host", p.plan.GetJobs()[0].GetTarget().GetHost(), want)
		}
	}

	eachShop(t, map[string]func(shop){
		"the host of one that is down may be lost": runsOn("", func(shop, *databasepb.Database) {}),
		"one that runs has its backups on its host": runsOn("a", func(s shop, db *databasepb.Database) {
			rpctest.Put(s.Fixture, &deploymentpb.Instance{
				Id: "i", DeploymentId: db.GetId(), App: db.GetApp(), Host: "db-1", State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED,
			})
		}),
		"so has one that a restore has stopped": runsOn("a", func(_ shop, db *databasepb.Database) {
			db.Spec.Replaced, db.KeptFor, db.Rename = true, "UNDO", &databasepb.Rename{Pending: true}
		}),
	})
}
