package images

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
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
	var history engineHistory
	for range pace.Ticks(ctx, pruneEvery) {
		needed, err := c.pruneOnce(ctx, time.Now().Add(-r.cfg.Unused))
		if err == nil {
			err = r.pruneEngine(ctx, needed, &history)
		}
		if err != nil {
			r.cfg.Logger.Warn("cannot delete unused images", "error", err)
		}
	}
	return nil
}

// usage says which images the deployments need.
type usage struct {
	digests map[string]bool
	sources []string // as in imagepb.InUseResponse
}

// engineHistory is what pruneEngine remembers between its calls.
type engineHistory struct {
	idle map[string]bool // the digests of the images that nothing used at the last call
	// tags are those that apps have followed. They stay after their apps, whose last builds are still to be removed.
	tags []string
}

// pruneEngine removes the images that the engine has pulled and that neither a deployment nor a container uses. It
// removes only those that were idle at the last call too, because a new image may be about to get its container.
func (r *Registry) pruneEngine(ctx context.Context, needed usage, history *engineHistory) error {
	if r.cfg.Engine == nil {
		return nil
	}
	isSource := map[string]bool{}
	for _, source := range needed.sources {
		tag, digest, _ := strings.Cut(source, "@")
		isSource[digest] = true
		if !slices.Contains(history.tags, tag) {
			history.tags = append(history.tags, tag)
		}
	}
	wasIdle := history.idle
	history.idle = map[string]bool{}
	keep := func(digest string) bool {
		isUsed := needed.digests[digest] || isSource[digest]
		history.idle[digest] = !isUsed
		return isUsed || !wasIdle[digest]
	}
	return r.cfg.Engine.RemovePulled(ctx, r.Addr(), history.tags, keep)
}

// pruneOnce deletes the files that were last used before a time and belong to no deployment. It deletes nothing if the
// cluster does not say which images are in use. It returns the deployments' images, as far as it knows them.
func (c *cluster) pruneOnce(ctx context.Context, before time.Time) (usage, error) {
	ctx, cancel := context.WithTimeout(ctx, pruneTimeout)
	defer cancel()
	inUse, err := c.api.InUse(ctx, &imagepb.InUseRequest{})
	if err != nil {
		return usage{}, err
	}
	used := map[string]bool{}
	for _, text := range inUse.GetDigests() {
		if digest, err := parseDigest(text); err == nil {
			used[text] = true
			if err := c.store.touchImage(digest); err != nil {
				return usage{}, err
			}
		}
	}
	if err := c.touchTagged(inUse.GetDeployments(), used); err != nil {
		return usage{}, err
	}
	return usage{digests: used, sources: inUse.GetSources()}, c.deleteBefore(before)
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
