package disk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"waypoint/internal/amount"
	"waypoint/internal/diskspace"
)

const (
	pruneInterval = time.Minute
	// The cache volumes of buildpacks have this label, and this start of their names.
	packLabel  = "waypoint.pack"
	packPrefix = "waypoint-pack-"
)

func (m *Monitor) watchCaches(ctx context.Context) error {
	var dueAt time.Time
	var lastFree uint64
	return m.poll(ctx, "failed to prune the build caches", func(usage diskspace.Usage) error {
		isDue := time.Now().After(dueAt) || usage.Free+allowance(usage) < lastFree
		if usage.Free >= pruneOldBelow(usage) || !isDue {
			return nil
		}
		err := m.prune(ctx)
		lastFree = usage.Free
		dueAt = time.Now().Add(pruneInterval)
		return err
	})
}

// prune removes build caches until the disk has room, first those that were not used for the longest time.
func (m *Monitor) prune(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	engine, err := m.cfg.Engine.Connect()
	if err != nil {
		return err
	}
	defer engine.Close()
	const day = 24 * time.Hour
	var failures []error
	for _, age := range []time.Duration{7 * day, day, time.Hour, 0} {
		usage, err := m.cfg.Measure(m.dir())
		if err != nil {
			return err
		}
		wanted := pruneOldBelow(usage)
		if age < day {
			wanted = pruneAllBelow(usage)
		}
		if usage.Free >= wanted {
			break
		}
		if m.has(m.cfg.Dirs().Layers) {
			failures = append(failures, m.pruneBuildKit(ctx, engine, age))
		}
		if m.has(m.cfg.Dirs().Data) {
			failures = append(failures, m.pruneBuildpacks(ctx, engine, age))
		}
	}
	return errors.Join(failures...)
}

// pruneBuildKit removes what was not used for some time. BuildKit keeps what a build is using, and the engine keeps the
// layers of its images.
func (m *Monitor) pruneBuildKit(ctx context.Context, engine *client.Client, age time.Duration) error {
	options := client.BuildCachePruneOptions{All: true}
	if age > 0 {
		options.Filters = client.Filters{}.Add("until", age.String())
	}
	pruned, err := engine.BuildCachePrune(ctx, options)
	if err != nil {
		return fmt.Errorf("prune the cache of BuildKit: %w", err)
	}
	if freed := pruned.Report.SpaceReclaimed; freed > 0 {
		m.cfg.Logger.Info("the disk is filling up; pruned the cache of BuildKit", "freed", amount.Bytes(freed))
	}
	return nil
}

// pruneBuildpacks removes the cache volumes of the apps that were not built for some time. Each build creates a volume,
// so an app's newest volume shows its last build. The engine refuses to remove a volume that a container has.
func (m *Monitor) pruneBuildpacks(ctx context.Context, engine *client.Client, age time.Duration) error {
	listed, err := engine.VolumeList(ctx, client.VolumeListOptions{Filters: client.Filters{}.Add("label", packLabel)})
	if err != nil {
		return fmt.Errorf("list the caches of buildpacks: %w", err)
	}
	isRecent := map[string]bool{}
	for _, v := range listed.Items {
		createdAt, err := time.Parse(time.RFC3339, v.CreatedAt)
		if err == nil && time.Since(createdAt) < age {
			isRecent[v.Labels[packLabel]] = true
		}
	}
	var failures []error
	for _, v := range listed.Items {
		isCache := strings.HasPrefix(v.Name, packPrefix) && v.Labels[projectLabel] == ""
		if !isCache || isRecent[v.Labels[packLabel]] {
			continue
		}
		_, err := engine.VolumeRemove(ctx, v.Name, client.VolumeRemoveOptions{})
		if err == nil {
			m.cfg.Logger.Info("the disk is filling up; removed a cache of buildpacks", "volume", v.Name)
		} else if !errdefs.IsConflict(err) && !errdefs.IsNotFound(err) {
			failures = append(failures, fmt.Errorf("remove the cache volume %s: %w", v.Name, err))
		}
	}
	return errors.Join(failures...)
}
