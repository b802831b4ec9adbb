package images

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"time"

	"waypoint/api/imagepb"
	"waypoint/internal/pace"
)

const (
	pruneEvery   = time.Hour
	pruneTimeout = time.Minute // how long the cluster may take to say which images are in use
)

// prune regularly deletes images that are not used, in the registry and its engine, until ctx ends.
func (r *Registry) prune(ctx context.Context, c *cluster) error {
	var idle map[string]bool
	for range pace.Ticks(ctx, pruneEvery) {
		used, err := c.pruneOnce(ctx, time.Now().Add(-r.cfg.Unused))
		if err == nil {
			idle, err = r.pruneEngine(ctx, used, idle)
		}
		if err != nil {
			r.cfg.Logger.Warn("cannot delete unused images", "error", err)
		}
	}
	return nil
}

// pruneEngine removes the images that the engine has pulled and that neither a deployment nor a container uses. It
// returns the digests of such idle images, and removes only those that were idle at the last call too, because a new
// image may be about to get its container.
func (r *Registry) pruneEngine(ctx context.Context, used, wasIdle map[string]bool) (idle map[string]bool, err error) {
	if r.cfg.Engine == nil {
		return nil, nil
	}
	idle = map[string]bool{}
	keep := func(digest string) bool {
		idle[digest] = !used[digest]
		return used[digest] || !wasIdle[digest]
	}
	err = r.cfg.Engine.RemovePulled(ctx, r.Addr(), keep)
	return idle, err
}

// pruneOnce deletes the files that were last used before a time and belong to no deployment. It deletes nothing if the
// cluster does not say which images are in use. It returns the digests of the deployments' images, as far as it knows
// them.
func (c *cluster) pruneOnce(ctx context.Context, before time.Time) (used map[string]bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, pruneTimeout)
	defer cancel()
	inUse, err := c.api.InUse(ctx, &imagepb.InUseRequest{})
	if err != nil {
		return nil, err
	}
	used = map[string]bool{}
	for _, text := range inUse.GetDigests() {
		if digest, err := parseDigest(text); err == nil {
			used[text] = true
			if err := c.store.touchImage(digest); err != nil {
				return nil, err
			}
		}
	}
	if err := c.touchTagged(inUse.GetDeployments(), used); err != nil {
		return nil, err
	}
	return used, c.deleteBefore(before)
}

// deleteBefore deletes what was last used before a time.
func (c *cluster) deleteBefore(before time.Time) error {
	var files int
	var bytes int64
	for _, dir := range []string{tags, blobs, drafts} {
		err := c.store.eachFile(dir, func(path string, info fs.FileInfo) error {
			if !info.ModTime().Before(before) {
				return nil
			}
			files++
			bytes += info.Size()
			return os.Remove(path)
		})
		if err != nil {
			return err
		}
	}
	if files > 0 {
		c.logger.Info("deleted unused images", "files", files, "MB", bytes/1e6)
	}
	return nil
}

// touchTagged notes that the images are used whose tag is the ID of one of these deployments, and adds their digests to
// used.
func (c *cluster) touchTagged(deployments []string, used map[string]bool) error {
	exists := map[string]bool{}
	for _, id := range deployments {
		exists[strings.ToLower(id)] = true
	}
	return c.store.eachFile(tags, func(path string, _ fs.FileInfo) error {
		digest, name, err := readTag(path)
		tag := name[strings.LastIndexByte(name, ':')+1:]
		if err != nil || !exists[strings.ToLower(tag)] {
			return nil
		}
		used[digest.String()] = true
		return errors.Join(os.Chtimes(path, time.Time{}, time.Now()), c.store.touchImage(digest))
	})
}

// eachFile calls fn for the files in a folder of the store.
func (s *store) eachFile(dir string, fn func(path string, info fs.FileInfo) error) error {
	entries, err := os.ReadDir(s.path(dir))
	if err != nil {
		return err
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err == nil {
			err = fn(s.path(dir, entry.Name()), info)
		}
		// A file that is gone was a draft that has been committed, or a tag that has been replaced.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}
