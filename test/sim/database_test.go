package sim

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"waypoint/api/authpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/internal/ids"
)

// This file follows runner/databases. A database has its data outside of the machines, and never loses it.

const databaseName = "db"

// spareName returns the name of a database that is to replace the named one.
func spareName(name, id string) string { return name + "-r" + strings.ToLower(id[len(id)-4:]) }

// createDatabase makes a database with some data. After a failure nothing of it is left.
func createDatabase(a *attempt, name string, spec *databasepb.Spec, data content) *databasepb.Database {
	replaces := spec.GetOrigin().GetName() != "" && spec.GetOrigin().GetName() != name
	spec.Engine = "postgres"
	spec.BackupKeep = durationpb.New(24 * time.Hour) // Backups on the machines need more.
	spec.Disposable = a.tx.IsDisposable(project, a.site.workspace)
	spec.Placement = &databasepb.Placement{Swarm: "swarm", Members: []*databasepb.Member{{Name: name, Host: "elsewhere"}}}
	id := ids.New()
	a.call(&commandpb.DatabaseApply{
		Fence:           a.fence,
		Database:        &databasepb.Database{Id: id, App: a.site.ref(name), Spec: spec, Sealed: sealed()},
		EntrypointToken: &authpb.Token{Id: ids.New()},
		LockToken:       &authpb.Token{Id: ids.New()},
	})
	a.storage.spareDatabases[id] = replaces
	err := try(func() {
		a.work("create database " + name)
		a.storage.setRows(id, data)
		changeDatabase(a, id, func(db *databasepb.Database) { db.State = databasepb.State_STATE_READY })
	})
	if err != nil {
		check(err, try(func() { destroyDatabase(a, a.tx.Database(id)) }))
	}
	// The server of the primary makes the first backup at once.
	if location := a.tx.Database(id).GetSpec().Location(); !spec.GetDisposable() {
		check(a.send(a.name, commandpb.NodeTokenID(a.host.name), &commandpb.DatabaseReport{Id: id, Full: true, Location: location}))
	}
	return a.tx.Database(id)
}

func changeDatabase(a *attempt, id string, change func(*databasepb.Database)) {
	db := proto.CloneOf(a.tx.Database(id))
	change(db)
	a.call(&commandpb.DatabaseApply{Fence: a.fence, Database: db})
}

func beginDestroying(a *attempt, db *databasepb.Database) {
	if a.tx.Database(db.GetId()).GetState() != databasepb.State_STATE_DESTROYING {
		changeDatabase(a, db.GetId(), func(db *databasepb.Database) { db.State = databasepb.State_STATE_DESTROYING })
		checkMayDestroy(a, db)
	}
}

func destroyDatabase(a *attempt, db *databasepb.Database) {
	beginDestroying(a, db)
	a.pause()
	delete(a.storage.databases, db.GetId())
	a.call(&commandpb.DatabaseDelete{Fence: a.fence, Id: db.GetId()})
}

func destroyNamedDatabase(a *attempt) {
	db := a.site.database(a.spec.GetDatabase().GetName())
	if db == nil {
		fail("there is no such database")
	}
	isByUser := a.job.GetCreatedBy() != ""
	beginDestroying(a, db)
	if isByUser {
		a.site.waysBack = nil
	}
	destroyDatabase(a, db)
	if !isByUser && db.GetKeptFor() != "" {
		a.reach("the end of a database with its backup")
	}
}

// readyDatabase returns the database with a name if it has data. It removes what an interrupted job has left there.
func readyDatabase(a *attempt, name string) *databasepb.Database {
	db := a.site.database(name)
	if db == nil || db.GetState() == databasepb.State_STATE_READY {
		return db
	}
	destroyDatabase(a, db)
	return nil
}

// replaceDatabase gives the name of a database to another one, and keeps the former under a free name.
func replaceDatabase(a *attempt, present, successor *databasepb.Database) {
	formerName := present.Name() + "-old"
	for n := 2; a.site.database(formerName) != nil; n++ {
		formerName = fmt.Sprint(present.Name(), "-old", n)
	}
	a.call(&commandpb.DatabaseReplace{
		Fence: a.fence, Id: present.GetId(), WithId: successor.GetId(), FormerName: formerName, Sealed: sealed(), WithSealed: sealed(),
	})
}

// startRenamed ends the rename of a database, if it has begun one.
func startRenamed(a *attempt, id string) {
	if a.tx.Database(id).GetRename().GetPending() {
		a.work("restart a database under its new name")
		changeDatabase(a, id, func(db *databasepb.Database) { db.Rename.Pending = false })
	}
}
