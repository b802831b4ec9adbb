package databases

import (
	"context"
	"fmt"
	"strings"

	"waypoint/api/databasepb"
	"waypoint/database"
	"waypoint/errs"
	"waypoint/internal/shorten"
)

// replicaWait is how many milliseconds a flush waits for the replicas, from which a failover could bring the keys back.
const replicaWait = 2000

func isCacheInUse(db *databasepb.Database) bool {
	return db.GetSpec().GetCache() && db.GetState() == databasepb.State_STATE_READY && !db.IsFormer()
}

// FlushCaches empties the caches of the workspace, which may describe data that has just gone back.
func FlushCaches(ctx context.Context, j *Job) error {
	list, err := j.list(ctx)
	for _, status := range list {
		db := status.GetDatabase()
		if !isCacheInUse(db) {
			continue
		}
		commands := fmt.Sprintf("FLUSHALL\nWAIT %d %d\n", len(status.GetMembers())-1, replicaWait)
		said, err := j.ask(ctx, status, strings.NewReader(commands), database.ActionShell, "admin")
		if err == nil && !strings.HasPrefix(said, "OK") { // The client exits with 0 after a refusal too.
			err = errs.New(errs.Conflict, "%s", shorten.Line(said, maxComplaint))
		}
		if err != nil {
			return fmt.Errorf("flush the cache %s: %w", db.Name(), err)
		}
		j.printf("flushed the cache %s", db.Name())
	}
	return err
}
