package engine

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/api/types/volume"
	"github.com/moby/moby/client"

	"waypoint/errs"
	"waypoint/internal/task"
)

// Containers mount a volume with copies through a Docker volume that is only a name for a directory. That directory
// exists only on the volume's writer, so no container starts anywhere else. Services require a label of the writer's
// node instead of its ID: when the label moves, the swarm replaces their tasks without waiting for the old node.
const (
	// LabelCopies is on such a Docker volume. It has the ID of the volume with copies.
	LabelCopies = "waypoint.copies"
	// writerLabel, followed by the ID of a volume, is the label of the writer's node. Its value is writerValue.
	writerLabel = "waypoint.volume."
	writerValue = "writer"
)

// WithCopies returns the mount of a volume whose files are in a directory of the volume with copies that has this ID.
func WithCopies(m mount.Mount, id, dir string) mount.Mount {
	m.VolumeOptions = &mount.VolumeOptions{
		Labels: map[string]string{LabelCopies: id},
		DriverConfig: &mount.Driver{
			Name:    "local",
			Options: map[string]string{"type": "none", "o": "bind", "device": dir},
		},
	}
	return m
}

// CopiesOf returns the ID and the directory that WithCopies has given a mount. Both are empty for all other mounts.
func CopiesOf(m mount.Mount) (id, dir string) {
	options := m.VolumeOptions
	if options == nil || options.DriverConfig == nil || options.Labels[LabelCopies] == "" {
		return "", ""
	}
	return options.Labels[LabelCopies], options.DriverConfig.Options["device"]
}

// CopiesIn returns the sorted IDs of the volumes with copies among some mounts.
func CopiesIn(mounts []mount.Mount) []string {
	var ids []string
	for _, m := range mounts {
		if id, _ := CopiesOf(m); id != "" {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Copies returns the sorted IDs of the volumes with copies that the service mounts.
func (s *Service) Copies() []string { return CopiesIn(s.Mounts()) }

// Constraints returns the placement constraints of a service with these mounts. The node is the ID of the node that
// has its plain volumes and directories, or "".
func Constraints(node string, mounts []mount.Mount) []string {
	var all []string
	if node != "" {
		all = PinnedTo(node)
	}
	for _, id := range CopiesIn(mounts) {
		all = append(all, "node.labels."+writerLabel+id+"=="+writerValue)
	}
	return all
}

// NodeNamed returns the node of a machine, or nil. A machine that has joined again has left older nodes behind.
func NodeNamed(nodes []swarm.Node, host string) *swarm.Node {
	var newest *swarm.Node
	for i := range nodes {
		n := &nodes[i]
		isNewer := newest == nil || !n.CreatedAt.Before(newest.CreatedAt)
		if isNewer && strings.EqualFold(n.Description.Hostname, host) {
			newest = n
		}
	}
	return newest
}

// WritersFunc returns the present writers of some volumes: the names of machines by the IDs of the volumes.
type WritersFunc func(context.Context) (map[string]string, error)

// LabelWriters gives the label of each volume to its writer's node, and to no other. It returns these nodes by the IDs
// of the volumes.
//
// A writer may change meanwhile, and another job then moves the label too. So the writers are read after the nodes, a
// node is changed only if it is still as it was read, and all that is repeated until nothing is left to change.
func (m Managers) LabelWriters(ctx context.Context, writers WritersFunc) (map[string]*swarm.Node, error) {
	const maxRounds = 20
	for range maxRounds {
		nodes, err := m.NodesPromptly(ctx)
		if err != nil {
			return nil, err
		}
		hosts, err := writers(ctx)
		if err != nil {
			return nil, err
		}
		wanted := map[string]*swarm.Node{}
		for id, host := range hosts {
			wanted[id] = NodeNamed(nodes, host)
			if wanted[id] == nil {
				return nil, ErrNoWriterNode(host)
			}
		}
		changed := relabel(nodes, wanted)
		if len(changed) == 0 {
			return wanted, nil
		}
		if err := m.updateNodes(ctx, changed); err != nil {
			return nil, err
		}
	}
	return nil, errs.New(errs.Unavailable, "label the machines that write to the volumes: their nodes keep changing")
}

// ErrNoWriterNode returns the error for a writer that the swarm does not know.
func ErrNoWriterNode(host string) error {
	return errs.New(errs.Conflict, `machine %s writes to a volume with copies, but the swarm has no node of that `+
		`name: compare "waypoint machine list" with "docker node ls", or use "waypoint volume move"`, host)
}

// relabel returns the nodes whose labels must change, with their new labels. Wanted maps the ID of a volume to the node
// that is to have its label, or to nil if no node is.
func relabel(nodes []swarm.Node, wanted map[string]*swarm.Node) []swarm.Node {
	var changed []swarm.Node
	for _, n := range nodes {
		labels := map[string]string{}
		maps.Copy(labels, n.Spec.Labels)
		for id, writer := range wanted {
			delete(labels, writerLabel+id)
			if writer != nil && writer.ID == n.ID {
				labels[writerLabel+id] = writerValue
			}
		}
		if !maps.Equal(labels, n.Spec.Labels) {
			n.Spec.Labels = labels
			changed = append(changed, n)
		}
	}
	return changed
}

// updateNodes stores the specifications of nodes. It skips a node that has changed since it was read.
func (m Managers) updateNodes(ctx context.Context, nodes []swarm.Node) error {
	return Each(nodes, func(n swarm.Node) error {
		_, err := promptly(ctx, func(ctx context.Context) (client.NodeUpdateResult, error) {
			return m.api.NodeUpdate(ctx, n.ID, client.NodeUpdateOptions{Version: n.Version, Spec: n.Spec})
		})
		if err != nil && !isOutdated(err) {
			return errs.New(errs.Unavailable, "change the labels of %s in the swarm: %w", n.Description.Hostname, err)
		}
		return nil
	})
}

// NodesPromptly is Nodes for work that visitors are waiting for. It returns soon after the swarm has a new leader.
func (m Managers) NodesPromptly(ctx context.Context) ([]swarm.Node, error) {
	found, err := promptly(ctx, func(ctx context.Context) (client.NodeListResult, error) {
		return m.api.NodeList(ctx, client.NodeListOptions{})
	})
	if err != nil {
		return nil, errs.New(errs.Unavailable, "list the machines of the swarm: %w", err)
	}
	return found.Items, nil
}

// promptly is withLeader for calls that visitors are waiting for. A call that a manager has forwarded to a dead leader
// hangs for 20 s, even if a new leader is elected a moment later. So each attempt is given up early.
func promptly[T any](ctx context.Context, call func(context.Context) (T, error)) (T, error) {
	const (
		firstLimit = 1500 * time.Millisecond
		growth     = 100 * time.Millisecond // A leader that is merely slow gets ever more time.
		pause      = 100 * time.Millisecond
	)
	begun := time.Now()
	for limit := firstLimit; ; {
		attempt, cancel := context.WithTimeout(ctx, limit)
		result, err := call(attempt)
		timedOut := err != nil && attempt.Err() != nil
		cancel()
		if timedOut {
			limit += growth
		} else if !isLeaderless(err) {
			return result, err
		}
		if time.Since(begun) > electionTimeout || task.Sleep(ctx, pause) != nil {
			return result, errNoLeader(err)
		}
	}
}

// UnlabelUnused takes the labels of these volumes off the nodes, unless a service mounts the volume.
func (e *Engine) UnlabelUnused(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	// The nodes are read first, because a deployment creates its service before it sets a label.
	nodes, err := e.Managers.NodesPromptly(ctx)
	if err != nil {
		return err
	}
	services, err := e.Services(ctx, nil)
	if err != nil {
		return err
	}
	unused := map[string]*swarm.Node{}
	for _, id := range ids {
		mounts := func(s *Service) bool { return slices.Contains(s.Copies(), id) }
		if !slices.ContainsFunc(services, mounts) {
			unused[id] = nil
		}
	}
	return e.Managers.updateNodes(ctx, relabel(nodes, unused))
}

// GivenUp reports whether the swarm has left instances of the service stopped because of their restart policy. The
// tasks are those of the service.
func (s *Service) GivenUp(tasks []swarm.Task) bool {
	wanted := 0
	abandoned := false
	for _, t := range tasks {
		switch t.DesiredState {
		case swarm.TaskStateRunning, swarm.TaskStateReady:
			wanted++
		case swarm.TaskStateShutdown:
			abandoned = abandoned || !willRestart(&t) || limitsRestarts(&t)
		}
	}
	return abandoned && wanted < s.Replicas()
}

// FailedElsewhere reports whether each instance of the service has only a replacement that has failed on another node
// before it was due to start. The swarm then waits for the rest of RestartDelay, and for all of it again.
func FailedElsewhere(s *Service, tasks []swarm.Task, node string) bool {
	failed := 0
	for _, t := range tasks {
		isWaiting := t.DesiredState == swarm.TaskStateReady
		switch {
		case isWaiting && TaskEnded(&t) && t.NodeID != node:
			failed++
		case isWaiting, t.DesiredState == swarm.TaskStateRunning:
			return false
		}
	}
	return failed > 0 && failed == s.Replicas()
}

// Revive makes the swarm replace all tasks of the service at once, whatever their restart policy is. It leaves the
// number of replicas alone, so it cannot start a service that another job has stopped meanwhile.
func (s *Service) Revive(ctx context.Context) error {
	err := s.Engine.Managers.ChangeService(ctx, s.ID, func(spec *swarm.ServiceSpec) {
		spec.TaskTemplate.ForceUpdate = s.Spec.TaskTemplate.ForceUpdate + 1
		spec.UpdateConfig = updateAllAtOnce()
	})
	if err != nil {
		return errs.New(errs.Unavailable, "start service %s again: %w", s.Spec.Name, err)
	}
	return nil
}

// PruneCopies removes the Docker volumes that lead to volumes with copies which this machine does not write to, unless
// a container has them. Such a Docker volume has no files, and the swarm creates it again when a task needs it.
func PruneCopies(ctx context.Context) error {
	return pruneVolumes(ctx, LabelCopies, func(v volume.Volume) bool {
		dir := v.Options["device"]
		_, err := os.Lstat(dir)
		return dir != "" && errors.Is(err, fs.ErrNotExist)
	})
}
