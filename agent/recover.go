package agent

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"waypoint/cluster"
	"waypoint/fsm"
	"waypoint/fsm/state"
	"waypoint/version"
)

// OpenRecovery prepares to make a cluster of one node from the data directory of a node that
// does not run.
func OpenRecovery(ctx context.Context, dataDir string, logger hclog.Logger) (*cluster.Recovery, error) {
	store := state.New()
	return cluster.OpenRecovery(ctx, cluster.Config{
		DataDir: dataDir,
		Build:   version.Build(),
		Logger:  logger.Named("cluster"),
		Store:   store,
		FSM:     fsm.New(store, logger.Named("fsm")),
	})
}
