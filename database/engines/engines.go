// Package engines lists the database engines, for servers, runners and the command line alike.
package engines

import (
	"maps"
	"slices"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/database/postgres"
	"waypoint/database/redis"
	"waypoint/errs"
)

// All returns the engines by the names of their use blocks.
func All() map[string]database.Engine {
	return map[string]database.Engine{"postgres": postgres.Engine{}, "redis": redis.Engine{}}
}

// TraitsOf returns the traits of a database's engine, or empty traits if this release lacks that engine.
func TraitsOf(db *databasepb.Database) database.Traits {
	if e, ok := All()[db.GetSpec().GetEngine()]; ok {
		return e.Traits()
	}
	return database.Traits{}
}

// Find returns the engine with a name. The error has the kind Unimplemented.
func Find(name string) (database.Engine, error) {
	all := All()
	if e, ok := all[name]; ok {
		return e, nil
	}
	known := strings.Join(slices.Sorted(maps.Keys(all)), ", ")
	return nil, errs.New(errs.Unimplemented, "there is no database engine %q; this version has: %s", name, known)
}
