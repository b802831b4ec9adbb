package images

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"waypoint/internal/backoff"
	"waypoint/internal/logonce"
	"waypoint/internal/task"
)

// Need is an image that a deployment or a database runs.
type Need struct {
	Name  string // with a digest; the images of other registries are ignored
	Owner string // the ID of the deployment or database
}

// Needs says which images a registry must have, whether or not its engine has ever asked for them.
type Needs struct {
	Images []Need
	// Helpers names the machines whose registries do not know the needs, if one of them must have a copy too. The
	// copies are made again whenever the names change.
	Helpers []string
}

// keeper has the newest needs of a registry.
type keeper struct {
	changed chan struct{} // has a value when there is something to do

	mu      sync.Mutex
	needs   Needs
	missing []string
}

// Keep makes the registry fetch the images in the background, and keep them until another call leaves them out. It
// returns the names of those of which the registry lacks a part now.
func (r *Registry) Keep(needs Needs) (missing []string) {
	for _, need := range needs.Images {
		_, digest, isOwn := r.split(need.Name)
		if isOwn && !r.store.hasImage(digest) {
			missing = append(missing, need.Name)
		}
	}
	k := &r.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	isSame := slices.Equal(needs.Images, k.needs.Images) && slices.Equal(needs.Helpers, k.needs.Helpers)
	if !isSame || !slices.Equal(missing, k.missing) {
		k.needs = needs
		k.missing = missing
		task.Wake(k.changed)
	}
	return missing
}

// split returns the parts of an image's name, and false unless it names a digest in this registry.
func (r *Registry) split(name string) (repository string, digest v1.Hash, isOwn bool) {
	name, isOwn = strings.CutPrefix(name, r.Addr()+"/")
	name, text, _ := strings.Cut(name, "@")
	repository, _, _ = strings.Cut(name, ":")
	digest, err := parseDigest(text)
	return repository, digest, isOwn && err == nil
}

// keep meets the needs until ctx ends. Each round also counts as a use of the images, so that they are not pruned.
func (r *Registry) keep(ctx context.Context, c *cluster) error {
	retry := backoff.New(time.Second, 15*time.Second)
	var causes logonce.Filter
	for {
		next := pruneEvery
		err := r.keepOnce(ctx, c)
		if err == nil {
			retry.Reset()
			causes.Reset()
		} else {
			next = retry.Next()
			if ctx.Err() == nil && causes.First(err.Error()) {
				r.cfg.Logger.Warn("an image of a service lacks a copy, retrying", "error", err)
			}
		}
		select {
		case <-r.keeper.changed:
		case <-time.After(next):
		case <-ctx.Done():
			return nil
		}
	}
}

// keepOnce tries all images, and returns the last failure.
func (r *Registry) keepOnce(ctx context.Context, c *cluster) (failure error) {
	r.keeper.mu.Lock()
	needs := r.keeper.needs
	r.keeper.mu.Unlock()
	for _, need := range needs.Images {
		repository, digest, isOwn := r.split(need.Name)
		if !isOwn {
			continue
		}
		// With the tag of its push, the copy is removed together with its workspace.
		name := repository + ":" + need.Owner
		err := c.fetchAs(ctx, digest, name)
		if err == nil && len(needs.Helpers) > 0 {
			err = c.copy(ctx, digest, name)
		}
		if err != nil {
			failure = fmt.Errorf("copy %s: %w", need.Name, err)
		}
	}
	return failure
}

// fetchAs makes sure that a whole image is in the store, with a name.
func (c *cluster) fetchAs(ctx context.Context, digest v1.Hash, name string) error {
	manifest, err := c.manifest(ctx, digest)
	if err != nil {
		return err
	}
	if err := c.fetchParts(ctx, manifest); err != nil {
		return err
	}
	tagged, err := c.store.tagged(name)
	if err == nil && tagged == digest {
		return nil
	}
	return c.store.tag(name, digest)
}

// hasImage reports whether the store has all blobs of an image. It writes nothing, so it does not count as a use.
func (s *store) hasImage(digest v1.Hash) bool {
	exists := func(digest v1.Hash) error {
		_, err := os.Stat(s.blob(digest))
		return err
	}
	read := func(digest v1.Hash) ([]byte, error) {
		file, err := os.Open(s.blob(digest))
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return readManifest(file)
	}
	raw, err := read(digest)
	return err == nil && walk(raw, exists, read) == nil
}
