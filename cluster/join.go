package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"

	"waypoint/cluster/consensus"
	"waypoint/cluster/datadir"
	"waypoint/cluster/membership"
)

// Join turns the empty data directory into the directory of a new member. It asks the servers at the
// token's addresses in turn, each only after it has proved to belong to the token's
// cluster. A join that was interrupted and is run again with the same token continues
// as the same node. If the directory holds a node, the error is of kind
// AlreadyExists. If the cluster refuses the token, Join returns the cluster's error.
func Join(ctx context.Context, cfg Config, token string) error {
	if err := cfg.setDefaults(); err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	t, err := membership.ParseJoinToken(token)
	if err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	dir, err := datadir.Create(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	if err := errors.Join(join(ctx, &cfg, dir, t), dir.Close()); err != nil {
		return fmt.Errorf("join cluster: %w", err)
	}
	return nil
}

func join(ctx context.Context, cfg *Config, dir *datadir.Dir, t *membership.JoinToken) error {
	m, addrs, err := t.Join(ctx, dir, cfg.newNode(""), cfg.Logger)
	if err != nil {
		return err
	}
	addrs.Configured = cfg.configured()
	if err := dir.SaveAddresses(addrs); err != nil {
		return err
	}
	// Any log here is from an interrupted attempt, because this node has never run.
	if err := os.RemoveAll(dir.Raft()); err != nil {
		return fmt.Errorf("remove the log of an interrupted join: %w", err)
	}
	log, err := cfg.newLog(dir)
	if err != nil {
		return err
	}
	if err := consensus.Create(log); err != nil {
		return err
	}
	return dir.Save(m)
}
