package databases

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc"

	"waypoint/api/databasepb"
	"waypoint/internal/backoff"
	"waypoint/runner/databases/containers"
)

// reportTimeout is about how long the lock of a primary lasts. A later report would speed nothing up.
const reportTimeout = 20 * time.Second

// Watch tells the cluster of members that end on this machine, so that a replica takes over at once, and removes the
// volumes of destroyed databases. It runs until ctx ends.
func Watch(ctx context.Context, conn grpc.ClientConnInterface, logger hclog.Logger) {
	api := databasepb.NewDatabaseServiceClient(conn)
	report := func(ctx context.Context, database, task string) (destroyed bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		answer, err := api.ReportContainer(ctx, &databasepb.ReportContainerRequest{Id: database, Task: task})
		return answer.GetDestroyed(), err
	}
	pause := backoff.New(time.Second, 30*time.Second)
	for ctx.Err() == nil {
		err := containers.WatchDatabases(ctx, report)
		logger.Debug("cannot watch the databases on this machine, retrying", "error", err)
		_ = pause.Wait(ctx) // if ctx ends, so does the loop
	}
}
