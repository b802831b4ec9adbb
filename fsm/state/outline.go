package state

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
)

// An outline is a checkpoint without data. It records the versions and parts that a workspace has got since its last
// backup, so that the points of its journal need not wait for another one. Only Tx.Checkpoint and this file return outlines.

// onlyInJournal takes the place of restic's snapshot for a volume that no backup has yet.
const onlyInJournal = "journal"

// Outlines lists the outlines of a workspace, or of all for the zero value, oldest first.
func Outlines(tx *Tx, ref WorkspaceRef) []*checkpointpb.Checkpoint {
	all := checkpointRows(tx, ref, true)
	slices.SortStableFunc(all, func(a, b *checkpointpb.Checkpoint) int {
		return a.GetSavedAt().AsTime().Compare(b.GetSavedAt().AsTime())
	})
	return all
}

// LastOutline returns the newest outline from after a backup, or nil. The backup may be nil.
func LastOutline(tx *Tx, saved *checkpointpb.Checkpoint) *checkpointpb.Checkpoint {
	if saved == nil {
		return nil
	}
	all := Outlines(tx, WorkspaceOf(saved))
	if n := len(all); n > 0 && all[n-1].GetSavedAt().AsTime().After(saved.GetTakenAt().AsTime()) {
		return all[n-1]
	}
	return nil
}

// ManifestCheckpoints returns the IDs of the backups that a manifest of the state restores, and of their last outlines.
func ManifestCheckpoints(tx *Tx) (ids []string) {
	for _, site := range tx.SitesToRestore() {
		saved := tx.Checkpoint(site.GetCheckpointId())
		if saved != nil {
			ids = append(ids, saved.GetId())
		}
		if outline := LastOutline(tx, saved); outline != nil {
			ids = append(ids, outline.GetId())
		}
	}
	return ids
}

// newestWhole returns the newest backup of a workspace that has all parts, or nil.
func newestWhole(tx *Tx, ref WorkspaceRef) *checkpointpb.Checkpoint {
	for _, c := range slices.Backward(tx.OwnCheckpoints(ref.Project, ref.Workspace)) {
		if c.IsWhole() {
			return c
		}
	}
	return nil
}

// SavesImages reports whether a job saves the images of its new versions for the journal. Like a backup, it does not if a
// limited token has chosen its runner.
func SavesImages(tx *Tx, job *jobpb.Job) bool {
	spec := job.GetSpec()
	isUntrusted := job.GetConfined() && spec.GetTarget().GetRunnerId() != ""
	if tx.Meta().NodeVersion < 8 || !(spec.Deploys() || spec.UpdatesImages()) || isUntrusted {
		return false
	}
	return HasJournal(tx, WorkspaceOf(spec)) && newestWhole(tx, WorkspaceOf(spec)) != nil
}

// PresentOutline returns the backup or the outline that has the present versions and parts of a workspace. If there is
// none, it returns a new outline without an ID, or else says why there can be none.
func PresentOutline(tx *Tx, ref WorkspaceRef) (_ *checkpointpb.Checkpoint, obstacle string) {
	saved := newestWhole(tx, ref)
	if saved == nil || saved.GetFolder() != tx.Bucket().GetFolder() {
		return nil, "its first backup is not complete yet"
	}
	c := tx.DraftCheckpoint(ref.Project, ref.Workspace)
	if obstacle := cmp.Or(outlineVolumes(tx, c, saved), outlineDatabases(c, saved)); obstacle != "" {
		return nil, obstacle
	}
	last := cmp.Or(LastOutline(tx, saved), saved)
	if maps.Equal(last.Deployments(), c.Deployments()) && slices.Equal(savedParts(last), savedParts(c)) {
		return last, ""
	}
	switch {
	case tx.Meta().NodeVersion < 8:
		return nil, "no backup has the present versions and parts yet"
	case len(c.GetApps()) == 0 || slices.ContainsFunc(tx.UnfinishedJobs(ref.Project, ref.Workspace), isDestroying):
		return nil, "its apps are destroyed" // The last state of such a site is the one with all apps.
	}
	if obstacle := outlineImages(tx, c, saved); obstacle != "" {
		return nil, obstacle
	}
	c.Outline = true
	c.Folder = saved.GetFolder()
	c.TakenAt = saved.GetTakenAt()
	c.LeftOut = tx.LeftOut(c)
	return c, ""
}

func isDestroying(job *jobpb.Job) bool {
	operation := job.GetSpec().GetOperation()
	destroys := operation == jobpb.Operation_OPERATION_DESTROY || operation == jobpb.Operation_OPERATION_WORKSPACE_DESTROY
	return destroys && job.GetState() == jobpb.State_STATE_RUNNING
}

// savedParts returns the sorted IDs of the volumes and databases that a restore of a checkpoint brings back.
func savedParts(c *checkpointpb.Checkpoint) (ids []string) {
	for _, v := range c.GetVolumes() {
		if v.GetBackupId() != "" {
			ids = append(ids, v.GetId())
		}
	}
	for _, db := range c.GetDatabases() {
		if db.GetRepository() != nil && !db.GetRecord().IsFormer() {
			ids = append(ids, db.GetRecord().GetId())
		}
	}
	slices.Sort(ids)
	return ids
}

// outlineVolumes marks the volumes of a draft that the journal has. AtPoint adds the files of their base.
func outlineVolumes(tx *Tx, draft, saved *checkpointpb.Checkpoint) (obstacle string) {
	p := tx.Project(draft.GetProject())
	for _, v := range draft.GetVolumes() {
		name := v.GetName()
		store := tx.DefaultBackups(p, p.Volume(draft.GetWorkspace(), name)).GetSchedule().GetStore()
		switch {
		case p.LeavesOut(draft.GetWorkspace(), name), saved.Volume(name) == nil && tx.IsUnusedPlain(draft, name):
			continue
		case !IsJournaled(tx, tx.Copies(v.GetId())) || store == nil:
			return "volume " + name + " is a plain volume or has a bucket of its own, and so has no journal"
		}
		v.Repository = &checkpointpb.Repository{Store: store}
		v.BackupId = onlyInJournal
		v.Bytes = saved.Volume(name).GetBytes()
		v.ToolImage = cmp.Or(saved.Volume(name).GetToolImage(), volumepb.DefaultImage)
	}
	return ""
}

// outlineDatabases gives a draft the databases of a backup that it still uses.
func outlineDatabases(draft, saved *checkpointpb.Checkpoint) (obstacle string) {
	draft.Databases = slices.DeleteFunc(draft.Databases, func(db *checkpointpb.Database) bool { return db.GetRecord().IsFormer() })
	for i, db := range draft.GetDatabases() {
		record, old := db.GetRecord(), saved.Database(db.GetName())
		isSaved := old.GetRecord().GetId() == record.GetId() && old.GetRepository() != nil
		switch {
		case isSaved && old.GetRepository().GetStore().Location() == record.GetSpec().Location():
			draft.Databases[i] = proto.CloneOf(old)
			draft.Databases[i].Record = proto.CloneOf(record) // It may have got another password with the new versions.
			draft.Databases[i].Record.Spec.Image = old.GetRecord().GetSpec().GetImage()
		case !record.GetSpec().GetLeftOut():
			return "database " + db.GetName() + " is newer than the backup"
		}
	}
	return ""
}

// outlineImages gives a draft the images that it needs. Those of restic and of databases come only from a backup, because
// a restore runs them with more rights than an app.
func outlineImages(tx *Tx, draft, saved *checkpointpb.Checkpoint) (obstacle string) {
	isListed := map[string]bool{}
	add := func(name string, image *checkpointpb.Image) {
		if image != nil && !isListed[name] {
			named := proto.CloneOf(image)
			named.Name = name
			draft.Images = append(draft.Images, named)
		}
		isListed[name] = true
	}
	for _, v := range draft.GetVolumes() {
		add(v.GetToolImage(), saved.Image(v.GetToolImage()))
	}
	for _, db := range draft.GetDatabases() {
		name := db.GetRecord().GetSpec().GetImage()
		add(name, saved.Image(name))
	}
	for _, app := range draft.GetApps() {
		recipe := tx.Recipe(app.GetDeploymentId())
		switch {
		case recipe.GetTask():
		case saved.Deployments()[app.GetName()] == app.GetDeploymentId():
			add(recipe.GetImage(), saved.Image(recipe.GetImage()))
		case recipe.GetSavedImage() != nil && recipe.GetSavedFolder() == saved.GetFolder():
			add(recipe.GetImage(), recipe.GetSavedImage())
		default:
			image := imageInBackups(tx, saved, recipe.GetImage())
			if image == nil {
				return "the image of " + app.GetName() + " reaches the bucket only with the next backup"
			}
			add(recipe.GetImage(), image)
		}
	}
	return ""
}

// imageInBackups returns an image that the backups beside one have, or nil. Only a name with a digest can be trusted.
func imageInBackups(tx *Tx, saved *checkpointpb.Checkpoint, name string) *checkpointpb.Image {
	if !strings.Contains(name, "sha256:") {
		return nil
	}
	for _, c := range tx.OwnCheckpoints(saved.GetProject(), saved.GetWorkspace()) {
		for _, image := range c.GetImages() {
			isSame := image.GetName() == name || strings.HasSuffix(name, "@"+image.GetDigest())
			if isSame && c.IsWhole() && c.GetFolder() == saved.GetFolder() {
				return image
			}
		}
	}
	return nil
}
