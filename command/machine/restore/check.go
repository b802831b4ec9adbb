package restore

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"

	"waypoint/api/bucketpb"
	"waypoint/api/checkpointpb"
	"waypoint/cluster"
	"waypoint/fsm"
	"waypoint/internal/backup"
	"waypoint/internal/bucket"
	"waypoint/internal/bucket/audit"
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

// checkObjects fails unless the bucket has all objects of a checkpoint. Whether their content is intact, only restic and
// pgBackRest can tell when they restore.
func (b *Backup) checkObjects(ctx context.Context, c *checkpointpb.Checkpoint) error {
	settings := b.archived.Store.Read().Bucket()
	client, err := b.bucket.file.Client()
	if err != nil {
		return err
	}
	client.Remote().ReadAsOf(bucket.Times(fsm.ReadTimes(settings, b.bucket.readAt())))
	found, err := new(audit.Checker).Check(ctx, client, settings, []*checkpointpb.Checkpoint{c})
	if missing := found[c.GetId()]; len(missing) > 0 {
		return fmt.Errorf("the bucket lacks %s. If it keeps versions, add -at with a time before that was deleted",
			backup.DescribeMissing(missing))
	}
	return err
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
		}
		for _, db := range c.GetDatabases() {
			name := "database " + db.GetName() + " of " + site.Name()
			members := db.GetRecord().GetSpec().GetPlacement().GetMembers()
			data = append(data, setup.Data{Name: name, Bytes: db.GetBytes(), Copies: len(members)})
		}
	}
	return sitesByArch, append(data, images)
}
