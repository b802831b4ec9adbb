package storage

import (
	"context"
	"strconv"

	"waypoint/errs"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
)

// CheckService returns an error if a service cannot have its data now: because its machine cannot start tasks or,
// unless shareData is set, because another program writes to that data.
func CheckService(ctx context.Context, s *engine.Service, shareData bool) error {
	node := s.PinnedNode()
	if node == "" && len(s.Copies()) == 0 {
		return nil // The service has no volumes or directories.
	}
	if node != "" {
		if _, err := usableNode(ctx, s); err != nil {
			return err
		}
	}
	if shareData {
		return nil
	}
	return CheckWriters(ctx, s.Engine, s.Spec.Labels, s.Mounts(), node)
}

// GatherCopies moves the service's volumes with copies to one machine: to the machine that the service is pinned to,
// or else to the writer of the oldest volume.
func GatherCopies(ctx context.Context, s *engine.Service, copies plugin.Copies) error {
	ids := s.Copies()
	if len(ids) == 0 {
		return nil
	}
	writers, err := copies.Writers(ctx, ids)
	if err != nil {
		return err
	}
	host := writers[ids[0]] // IDs begin with the time.
	if s.PinnedNode() != "" {
		node, err := usableNode(ctx, s)
		if err != nil {
			return err
		}
		host = node.Description.Hostname
	}
	return copies.Move(ctx, ids, host)
}

// FollowCopies lets the swarm start the service's tasks on the writer of its volumes with copies. It returns the name
// of that machine, or "" for a service without such volumes.
func FollowCopies(ctx context.Context, s *engine.Service, copies plugin.Copies) (writer string, err error) {
	ids := s.Copies()
	if len(ids) == 0 {
		return "", nil
	}
	writers := func(ctx context.Context) (map[string]string, error) { return copies.Writers(ctx, ids) }
	nodes, err := s.Engine.Managers.LabelWriters(ctx, writers)
	if err != nil {
		return "", err
	}
	first := nodes[ids[0]]
	for _, node := range nodes {
		isElsewhere := node.ID != first.ID || (s.PinnedNode() != "" && node.ID != s.PinnedNode())
		if isElsewhere {
			return "", errs.New(errs.Conflict, `the volumes and directories of v%s are on different machines: `+
				`bring them together with "waypoint volume move", or run "waypoint up"`,
				s.Spec.Labels[engine.LabelVersion])
		}
	}
	if err := checkWriterNode(first); err != nil {
		return "", err
	}
	return first.Description.Hostname, copies.Placed(ctx, ids, first.Description.Hostname, first.ID)
}

// Snapshot keeps the files of the volumes with copies that the service is about to write to.
func Snapshot(ctx context.Context, s *engine.Service, copies plugin.Copies) error {
	ids := engine.CopiesIn(writable(s.Mounts()))
	if len(ids) == 0 {
		return nil
	}
	version, _ := strconv.ParseUint(s.Spec.Labels[engine.LabelVersion], 10, 64) // Each deployment has the label.
	return copies.Snapshot(ctx, ids, s.Spec.Labels[engine.LabelApp], version)
}
