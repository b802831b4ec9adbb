// Package audit compares saved checkpoints with the objects in the cluster's bucket. It lists the repositories, and reads
// only the small objects in which restic and pgBackRest say what they have. So it finds objects that are missing or cut
// short, and not those whose content has changed. It must not know when it runs, nor what is done about a finding.
package audit

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/errs"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/blobs"
)

// cacheLife is how long a Checker remembers a repository that it is not asked about.
const cacheLife = 48 * time.Hour

// Findings has the missing parts of checkpoints, by their IDs.
type Findings map[string][]*checkpointpb.Missing

// Changes returns the findings that differ from what the checked checkpoints have recorded.
func (f Findings) Changes(checked []*checkpointpb.Checkpoint) (changes []*commandpb.CheckpointsAudit_Finding) {
	isSame := func(a, b *checkpointpb.Missing) bool { return proto.Equal(a, b) }
	for _, c := range checked {
		if !slices.EqualFunc(c.GetMissing(), f[c.GetId()], isSame) {
			changes = append(changes, &commandpb.CheckpointsAudit_Finding{CheckpointId: c.GetId(), Missing: f[c.GetId()]})
		}
	}
	return changes
}

// Checker remembers the objects that never change, so that it downloads each only once. Its zero value is ready, and it
// is safe for concurrent use.
type Checker struct {
	mu      sync.Mutex
	indexes map[string]*resticCache // by the paths of repositories

	otherFormat sync.Map // has the paths of the repositories whose format Check does not know
}

// Unchecked names the databases of a checkpoint that Check has passed over, because it does not know their format.
func (k *Checker) Unchecked(settings *bucketpb.Settings, c *checkpointpb.Checkpoint) (names []string) {
	for _, db := range c.GetDatabases() {
		place, _ := settings.PlaceOf(db.GetRepository().GetStore())
		if _, isUnknown := k.otherFormat.Load(place.Path()); isUnknown {
			names = append(names, db.GetName())
		}
	}
	return names
}

// Check returns what the bucket lacks. An error means that this is not known. Repositories in the buckets of backup
// blocks are not checked, nor are those in a newer format of pgBackRest.
func (k *Checker) Check(
	ctx context.Context, client *bucket.Client, settings *bucketpb.Settings, list []*checkpointpb.Checkpoint,
) (Findings, error) {
	found := Findings{}
	byPlace := partsOf(settings, list)
	byPath := func(a, b bucketpb.Place) int { return strings.Compare(a.Path(), b.Path()) }
	for _, place := range slices.SortedFunc(maps.Keys(byPlace), byPath) {
		parts := byPlace[place]
		if err := k.checkRepository(ctx, repository{client, place}, parts); err != nil {
			return nil, err
		}
		for _, p := range parts {
			if p.missing.GetObjects() != "" {
				found[p.checkpoint.GetId()] = append(found[p.checkpoint.GetId()], p.missing)
			}
		}
	}
	return found, checkImages(ctx, client, list, found)
}

// part is a volume or a database in a checkpoint. The check fills in missing.Objects.
type part struct {
	checkpoint *checkpointpb.Checkpoint
	volume     *checkpointpb.Volume
	database   *checkpointpb.Database
	missing    *checkpointpb.Missing
}

func partsOf(settings *bucketpb.Settings, list []*checkpointpb.Checkpoint) map[bucketpb.Place][]part {
	byPlace := map[bucketpb.Place][]part{}
	add := func(store *backuppb.Store, p part) {
		if place, isInBucket := settings.PlaceOf(store); isInBucket {
			p.missing = &checkpointpb.Missing{Volume: p.volume.GetName(), Database: p.database.GetName(), Path: store.GetPath()}
			byPlace[place] = append(byPlace[place], p)
		}
	}
	for _, c := range list {
		for _, v := range c.GetVolumes() {
			add(v.GetRepository().GetStore(), part{checkpoint: c, volume: v})
		}
		for _, db := range c.GetDatabases() {
			add(db.GetRepository().GetStore(), part{checkpoint: c, database: db})
		}
	}
	return byPlace
}

// lack is an error that names what a backup needs and the bucket does not have.
type lack string

func (l lack) Error() string { return string(l) }

func isLack(err error) bool { return errors.As(err, new(lack)) }

func lackf(format string, args ...any) error { return lack(fmt.Sprintf(format, args...)) }

func (k *Checker) checkRepository(ctx context.Context, r repository, parts []part) error {
	var check func(part) error
	var err error
	if parts[0].database.GetRecord().GetSpec().GetEngine() == "postgres" {
		check, err = openPgBackRest(ctx, r)
		if errors.Is(err, errOtherFormat) { // A finding would have sound backups abandoned.
			k.otherFormat.Store(r.place.Path(), true)
			return nil
		}
	} else {
		cache := k.cacheOf(r.place.Path())
		cache.mu.Lock()
		defer cache.mu.Unlock()
		if cache.hasAll(ctx, r, parts) {
			return nil
		}
		check, err = cache.open(ctx, r)
	}
	if err != nil {
		check = func(part) error { return err }
	}
	for _, p := range parts {
		err := check(p)
		if missing, ok := errors.AsType[lack](err); ok {
			p.missing.Objects = string(missing)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (k *Checker) cacheOf(path string) *resticCache {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.indexes, func(_ string, c *resticCache) bool { return time.Since(c.usedAt) > cacheLife })
	if k.indexes == nil {
		k.indexes = map[string]*resticCache{}
	}
	if k.indexes[path] == nil {
		k.indexes[path] = &resticCache{}
	}
	k.indexes[path].usedAt = time.Now()
	return k.indexes[path]
}

// repository reads the objects of restic or pgBackRest. A project's jobs write these, so their content is not trusted.
type repository struct {
	client *bucket.Client
	place  bucketpb.Place
}

func (r repository) password() string { return bucket.Password(r.client.Secrets(), r.place) }

// list returns the sizes of the objects in a folder of the repository, or in all of it for "", by their names there.
func (r repository) list(ctx context.Context, folder string) (map[string]int64, error) {
	sizes := map[string]int64{}
	for object, err := range r.client.List(ctx, r.place.Path()+"/"+folder) {
		if err != nil {
			return nil, err
		}
		sizes[strings.TrimPrefix(object.Name, r.place.Path()+"/")] = object.Size
	}
	return sizes, nil
}

// read returns an object of at most limit bytes.
func (r repository) read(ctx context.Context, name string, limit int64) ([]byte, error) {
	object, err := r.client.GetRaw(ctx, r.place.Path()+"/"+name)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	content, err := io.ReadAll(io.LimitReader(object, limit+1))
	if int64(len(content)) > limit {
		return nil, errDamaged(name)
	}
	return content, err
}

func errDamaged(name string) error { return lackf("a sound copy of %.80s", name) }

// checkImages adds the images of which a blob is missing.
func checkImages(ctx context.Context, client *bucket.Client, list []*checkpointpb.Checkpoint, found Findings) error {
	type savedImage struct{ folder, digest string }
	listings := map[string]*blobs.Listing{}
	results := map[savedImage]error{}
	for _, c := range list {
		for _, image := range c.GetImages() {
			saved := savedImage{c.GetFolder(), image.GetDigest()}
			if listings[saved.folder] == nil {
				listing, err := blobs.Store{Client: client, Folder: saved.folder}.List(ctx)
				if err != nil {
					return err
				}
				listings[saved.folder] = listing
			}
			if _, isChecked := results[saved]; !isChecked {
				results[saved] = listings[saved.folder].Check(ctx, saved.digest)
			}
			switch err := results[saved]; {
			case errs.Is(err, errs.NotFound) || errors.Is(err, bucket.ErrDamaged) || errors.Is(err, bucket.ErrOtherKey):
				found[c.GetId()] = append(found[c.GetId()], &checkpointpb.Missing{Image: image.GetName(), Objects: "layers"})
			case err != nil:
				return err
			}
		}
	}
	return nil
}
