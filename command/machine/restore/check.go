package restore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"path"
	"slices"
	"strings"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/cluster"
	"waypoint/internal/bucket/blobs"
	"waypoint/machine/admin/setup"
)

// checkpoints yields the sites that are to be restored, with their checkpoints.
func (b *Backup) checkpoints() iter.Seq2[*bucketpb.Site, *checkpointpb.Checkpoint] {
	return func(yield func(*bucketpb.Site, *checkpointpb.Checkpoint) bool) {
		tx := b.archived.Store.Read()
		for _, site := range b.Restore.GetSites() {
			if site.GetProblem() == "" && !yield(site, tx.Checkpoint(site.GetCheckpointId())) {
				return
			}
		}
	}
}

// Check names the objects that the bucket lacks. Except in a trial, it also refuses a cluster that still runs, for
// which it looks with the dialers.
func (b *Backup) Check(ctx context.Context, dialers ...cluster.Dialer) (problems setup.Problems) {
	add := func(format string, args ...any) {
		problems = append(problems, setup.Problem{Text: fmt.Sprintf(format, args...)})
	}
	if !b.Restore.GetTrial() {
		addr, err := b.archived.FindRunning(ctx, dialers...)
		switch {
		case err != nil:
			add("look for the old servers: %v", err)
		case addr != "":
			add(`a server of this cluster still runs at %s: pass -trial to restore beside it, `+
				`use "waypoint machine recover" to go on with its newer data, or switch it off`, addr)
		}
	}
	for site, c := range b.checkpoints() {
		if err := b.checkObjects(ctx, c); err != nil {
			add("the backup of %s is incomplete: %v\nPass -skip=%[1]s to restore the other sites. "+
				`"waypoint restore" can then bring back an older backup of this one`, site.Name(), err)
		}
	}
	return problems
}

// checkObjects looks for what the layouts of the repositories require. Which objects have the data itself, and whether
// these are intact, only restic and pgBackRest can tell when they restore.
func (b *Backup) checkObjects(ctx context.Context, c *checkpointpb.Checkpoint) error {
	failures := []error{blobs.Check(ctx, b.bucket.client, c)}
	ofRestic := []string{"config", "keys/*", "index/*", "data/*/*"}
	for _, v := range c.GetVolumes() {
		snapshot := "snapshots/" + v.GetBackupId() + "*"
		failures = append(failures, b.checkRepository(ctx, v.GetRepository(), append(ofRestic, snapshot)))
	}
	for _, db := range c.GetDatabases() {
		required := append(ofRestic, "snapshots/*")
		if db.GetRecord().GetSpec().GetEngine() == "postgres" {
			required = []string{
				"archive/*/archive.info*", "archive/*/*/*/*", "backup/*/backup.info*", "backup/*/*/backup.manifest*",
			}
		}
		failures = append(failures, b.checkRepository(ctx, db.GetRepository(), required))
	}
	return errors.Join(failures...)
}

// checkRepository fails unless each pattern matches an object. It accepts a repository in another bucket.
func (b *Backup) checkRepository(ctx context.Context, repository *checkpointpb.Repository, patterns []string) error {
	place, isInBucket := b.archived.Store.Read().Bucket().PlaceOf(repository.GetStore())
	if !isInBucket {
		return nil
	}
	for object, err := range b.bucket.client.List(ctx, place.Path()) {
		if err != nil {
			return err
		}
		patterns = slices.DeleteFunc(patterns, func(pattern string) bool {
			matches, _ := path.Match(pattern, strings.TrimPrefix(object.Name, place.Path()+"/"))
			return matches
		})
		if len(patterns) == 0 {
			return nil
		}
	}
	return fmt.Errorf("%s lacks %s", repository.GetStore().Location(), strings.Join(patterns, ", "))
}

// needs returns the CPU architectures and the room that the sites need.
func (b *Backup) needs() (sitesByArch map[string][]string, data []setup.Data) {
	sitesByArch = map[string][]string{}
	images := setup.Data{Name: "the images", Copies: math.MaxInt}
	counted := map[string]bool{}
	for site, c := range b.checkpoints() {
		for _, image := range c.GetImages() {
			if arch := image.GetArch(); arch != "" && !slices.Contains(sitesByArch[arch], site.Name()) {
				sitesByArch[arch] = append(sitesByArch[arch], site.Name())
			}
			if !counted[image.GetDigest()] {
				counted[image.GetDigest()] = true
				images.Bytes += image.GetBytes()
			}
		}
		for _, v := range c.GetVolumes() {
			name := "volume " + v.GetName() + " of " + site.Name()
			data = append(data, setup.Data{Name: name, Bytes: v.GetBytes(), Copies: int(v.GetOptions().GetCopies())})
			if v.GetOptions() != nil { // A volume with copies is filled from a plain one.
				data = append(data, setup.Data{Name: "the download of " + name, Bytes: v.GetBytes()})
			}
		}
		for _, db := range c.GetDatabases() {
			name := "database " + db.GetName() + " of " + site.Name()
			members := db.GetRecord().GetSpec().GetPlacement().GetMembers()
			data = append(data, setup.Data{Name: name, Bytes: db.GetBytes(), Copies: len(members)})
		}
	}
	return sitesByArch, append(data, images)
}
