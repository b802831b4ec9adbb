package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// BackupRestore is the swap that brings back a job's volume from a checkpoint on this machine, in the restore of a
// workspace. That restore is its owner, and each step is a job of its own. The files first go where no app finds
// them, so that a damaged backup changes nothing: see stagedRestore. This file has the way through a spare Docker volume,
// for plain volumes, and for clusters that still have a server or a machine of release 0.5.
type BackupRestore struct {
	Job   *Job
	Work  *workspacepb.GetWorkResponse
	Image func(context.Context) (string, error) // provides the image with restic
}

func (r BackupRestore) name() string { return r.Job.Spec.GetVolume() }

func (r BackupRestore) saved() *checkpointpb.Volume { return r.Work.GetCheckpoint().Volume(r.name()) }

func (r BackupRestore) isRestored() bool {
	return slices.Contains(r.Work.GetRestore().GetVolumes(), r.name())
}

func (r BackupRestore) spareName() string { return spareName(r.Job, r.Work.GetRestore().GetId()) }

// spareName returns the name of the Docker volume into which the restore with an ID fetches the job's volume.
func spareName(j *Job, restoreID string) string {
	return engine.ObjectName(j.App.Project, j.App.Workspace+"_"+j.Spec.GetVolume(), strings.ToLower(restoreID))
}

// Fetch puts the verified files of the backup beside the present ones.
func (r BackupRestore) Fetch(ctx context.Context) (string, error) {
	// The spare of a plain volume becomes that volume. Any other would stay forever if the job lost its runner.
	getsCopies := r.Work.Volume(r.name()).GetHasCopies() || (r.saved().GetOptions() != nil && r.Job.Copies.Default > 1)
	return r.unlessRestored(ctx, func(ctx context.Context, spare *dockervolume.Volume) (string, error) {
		if err := spare.Remove(ctx); err != nil { // Install must not find what an earlier job has left.
			return "", err
		}
		inStore := stagedRestore{r, spare}
		s, err := inStore.stage(ctx)
		switch {
		case err != nil:
			return "", err
		case s != nil:
			return inStore.fetch(ctx, s)
		}
		return r.fetch(ctx, spare, getsCopies)
	})
}

// Install gives the workspace the fetched files, and keeps those that it has now.
func (r BackupRestore) Install(ctx context.Context) (string, error) {
	return r.unlessRestored(ctx, func(ctx context.Context, spare *dockervolume.Volume) (string, error) {
		inStore := stagedRestore{r, spare}
		v, err := inStore.staged(ctx)
		switch {
		case err != nil:
			return "", err
		case v != nil:
			return inStore.install(ctx, v)
		}
		return r.install(ctx, spare)
	})
}

// Discard removes the spare volume, unless that has become the workspace's plain volume.
func (r BackupRestore) Discard(ctx context.Context) error {
	if r.isRestored() && !r.Work.Volume(r.name()).GetHasCopies() {
		return nil
	}
	spare, err := r.openSpare(ctx)
	if err != nil {
		return err
	}
	defer spare.Close()
	return spare.Remove(ctx)
}

func (r BackupRestore) unlessRestored(
	ctx context.Context, step func(context.Context, *dockervolume.Volume) (string, error),
) (string, error) {
	if r.isRestored() {
		return "it is restored already", nil
	}
	spare, err := r.openSpare(ctx)
	if err != nil {
		return "", err
	}
	defer spare.Close()
	return step(ctx, spare)
}

func (r BackupRestore) openSpare(ctx context.Context) (*dockervolume.Volume, error) {
	if r.Work.Volume(r.name()).GetSource() == r.spareName() {
		return nil, errs.New(errs.Conflict, "volume %s is in use: repeat the command", r.spareName())
	}
	return dockervolume.Open(ctx, r.Job.App, r.spareName(), r.Job.Output)
}

// Compare replays the journal from the backup before the fetched one, and fails unless that leads to the same files. The
// job's work is that of the point at which the journal reaches the fetched backup.
func (r BackupRestore) Compare(ctx context.Context) (string, error) {
	return r.unlessRestored(ctx, func(ctx context.Context, spare *dockervolume.Volume) (string, error) {
		inStore := stagedRestore{r, spare}
		v, err := inStore.staged(ctx)
		switch {
		case err != nil:
		case v != nil:
			err = inStore.compare(ctx, v)
		default:
			err = r.compare(ctx, spare)
		}
		if err != nil {
			return "", fmt.Errorf("compare the backup with the journal since the backup before: %w", err)
		}
		return "the journal leads from the backup before to the same files", nil
	})
}

func (r BackupRestore) compare(ctx context.Context, spare *dockervolume.Volume) error {
	if !spare.Exists {
		return errs.New(errs.NotFound, "the fetched files are no longer on %s: repeat the command", spare.Host)
	}
	image, err := r.Image(ctx)
	if err != nil {
		return err
	}
	toolbox, err := spare.Scratch(ctx, image)
	if err != nil {
		return err
	}
	defer toolbox.Close(ctx)
	if _, err := r.read(ctx, spare, toolbox); err != nil {
		return err
	}
	return dockervolume.Fetched{Volume: spare, Files: toolbox, Entrypoint: r.Job.Entrypoint}.Compare(ctx, "")
}

// read gives a toolbox the files of the backup, or of the job's point, and returns the size of the backup.
func (r BackupRestore) read(ctx context.Context, spare *dockervolume.Volume, toolbox *dockervolume.Toolbox) (size uint64, _ error) {
	point := r.Job.Spec.GetCheckpoint().GetPoint()
	if point.JoinOf(r.name()) != nil { // The journal has all of its files.
		if err := toolbox.Demand(ctx, r.Job.Output, "mkdir", "-p", dockervolume.ScratchDir+dockervolume.DataDir); err != nil {
			return 0, fmt.Errorf("make an empty directory on %s: %w", spare.Host, err)
		}
		return 0, journal{r.Job}.replay(ctx, dockervolume.Fetched{Volume: spare, Files: toolbox}, point)
	}
	err := r.readBackup(ctx, toolbox, func(ctx context.Context, repo *restic.Repository, backup restic.Snapshot) (err error) {
		const copiesOnDisk = 1
		size, err = repo.Restore(ctx, backup, dockervolume.ScratchDir, copiesOnDisk, r.Job.startProgress("reading the backup"))
		return err
	})
	if err != nil {
		return 0, err
	}
	return size, journal{r.Job}.replay(ctx, dockervolume.Fetched{Volume: spare, Files: toolbox}, point)
}

// readBackup calls fn with the opened repository of the volume.
func (r BackupRestore) readBackup(ctx context.Context, toolbox *dockervolume.Toolbox, fn snapshotFunc) error {
	store := r.saved().GetRepository().GetStore()
	r.Job.Hide(store.GetSecretAccessKey())
	r.Job.Hide(r.Work.GetPasswords()...)
	repo := &restic.Repository{Shell: toolbox, Passwords: r.Work.GetPasswords(), Cache: restoreCache, Output: r.Job.Output}
	err := inBucket(ctx, store, repo, func(ctx context.Context, repo *restic.Repository) error {
		backup, err := repo.Find(ctx, r.saved().GetBackupId())
		if err != nil {
			return err
		}
		return fn(ctx, repo, backup)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", store.Location(), err)
	}
	return nil
}

func (r BackupRestore) fetch(ctx context.Context, spare *dockervolume.Volume, expires bool) (string, error) {
	if err := spare.Remove(ctx); err != nil {
		return "", err
	}
	image, err := r.Image(ctx)
	if err != nil {
		return "", err
	}
	toolbox, err := spare.AsScratch(ctx, image, expires)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	size, err := r.read(ctx, spare, toolbox)
	if err != nil {
		return "", err
	}
	// Restic does not sync, and after a loss of power the cluster would still take the volume for restored.
	if err := toolbox.Demand(ctx, r.Job.Output, "sync"); err != nil {
		return "", fmt.Errorf("sync the files on %s: %w", spare.Host, err)
	}
	if r.Job.Spec.GetCheckpoint().GetPoint().JoinOf(r.name()) != nil {
		return "read from the journal and verified on " + spare.Host, nil
	}
	return fmt.Sprintf("read and verified %s on %s", amount.Bytes(size), spare.Host), nil
}

func (r BackupRestore) install(ctx context.Context, spare *dockervolume.Volume) (string, error) {
	name := r.name()
	if !spare.Exists {
		return "", errs.New(errs.NotFound, "the fetched files are no longer on %s: repeat the command", spare.Host)
	}
	message := "restored on " + spare.Host + r.whereEarlierFilesAre()
	present := r.Work.Volume(name)
	if present.GetHasCopies() && r.Work.GetInPlace() {
		return message, r.replaceFiles(ctx, spare, present, "") // The update's checkpoint has the present files.
	}
	if present != nil && r.Work.GetInPlace() {
		return "", errs.New(errs.Conflict, "volume %s has become a plain volume: repeat the command", name)
	}
	if present.GetHasCopies() {
		// The snapshot has the ID of the restore, so that a repeated job takes no other one of half-replaced files.
		return message, r.replaceFiles(ctx, spare, present, r.Work.GetRestore().GetId())
	}
	hasCopies, err := r.fill(ctx, spare)
	if err != nil || hasCopies {
		return message, err
	}
	if spare.Expires { // The volume cannot have copies after all, and Docker cannot remove a label.
		if _, err := r.fetch(ctx, spare, false); err != nil {
			return "", err
		}
	}
	id, err := spare.Identify(ctx)
	if err != nil {
		return "", err
	}
	plain := &deploymentpb.Volume{Name: name, Source: r.spareName(), Host: spare.Host, Machine: spare.Machine, Id: id}
	return message, r.record(ctx, plain)
}

// whereEarlierFilesAre returns the end of the message of Install. It may be empty.
func (r BackupRestore) whereEarlierFilesAre() string {
	present := r.Work.Volume(r.name())
	switch {
	case present == nil || r.Work.GetInPlace():
		return ""
	case present.GetHasCopies():
		return fmt.Sprintf(`; "waypoint restore -before=restore %s" returns to its earlier files`, r.name())
	}
	return "; its earlier files are in the Docker volume " + present.GetSource()
}

// useSavedOptions gives a new volume the options of the saved one.
func (r BackupRestore) useSavedOptions() {
	options := r.saved().GetOptions()
	r.Job.Copies.Blocks = []projectfile.Volume{{
		Name:         r.name(),
		Copies:       int(options.GetCopies()),
		Asynchronous: options.GetAsynchronous(),
		Shared:       options.GetShared(),
		Size:         options.GetSizeBytes(),
	}}
}

// fill makes a volume with copies from the spare volume. It returns false if the volume is to be a plain one.
func (r BackupRestore) fill(ctx context.Context, spare *dockervolume.Volume) (bool, error) {
	name := r.name()
	if r.saved().GetOptions() == nil {
		return false, nil
	}
	r.useSavedOptions()
	r.Job.Progress("copying the files")
	_, err := r.Job.Copies.Fill(ctx, plugin.Volume{Name: name, Source: r.spareName(), Host: spare.Host})
	isDirectory := strings.HasPrefix(name, "dir-") // Deployments look for these only among the volumes with copies.
	if errs.Is(err, errs.Unimplemented) && !isDirectory {
		fmt.Fprintf(r.Job.Output, "volume %s becomes a plain volume: %v\n", name, err)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := r.Job.Copies.EndFill(ctx, name); err != nil {
		return false, err
	}
	return true, r.record(ctx, &deploymentpb.Volume{Name: name, HasCopies: true})
}

// replaceFiles copies the spare volume into the workspace's volume with copies. The ID is as for replacement.install.
func (r BackupRestore) replaceFiles(
	ctx context.Context, spare *dockervolume.Volume, present *deploymentpb.Volume, snapshotID string,
) error {
	image, err := r.Image(ctx)
	if err != nil {
		return err
	}
	j, err := r.Job.openRecord(ctx, present)
	if err != nil {
		return err
	}
	replacement := &replacement{job: j, files: dockervolume.Replacement{Image: image}}
	defer replacement.discard(ctx) // The removal of the spare reports what this leaves.
	if replacement.files.From, err = spare.AsScratch(ctx, image, true); err != nil {
		return err
	}
	done := func() error { return r.record(ctx, &deploymentpb.Volume{Name: present.GetName(), HasCopies: true}) }
	_, err = replacement.install(ctx, snapshotID, done)
	return err
}

// record tells the cluster that the volume has all of its files.
func (r BackupRestore) record(ctx context.Context, v *deploymentpb.Volume) error {
	_, err := workspacepb.NewRestoreServiceClient(r.Job.Conn).Advance(ctx, &workspacepb.AdvanceRequest{Volume: v})
	return err
}
