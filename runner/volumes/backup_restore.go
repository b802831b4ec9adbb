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
// workspace. That restore is its owner, and each step is a job of its own. The files first go into a spare volume,
// which no app finds, so that a damaged backup changes nothing.
type BackupRestore struct {
	Job   *Job
	Work  *workspacepb.GetWorkResponse
	Image string // has restic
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

// Fetch fills the spare volume with the verified files of the backup.
func (r BackupRestore) Fetch(ctx context.Context) (string, error) {
	// The spare of a plain volume becomes that volume. Any other would stay forever if the job lost its runner.
	getsCopies := r.Work.Volume(r.name()).GetHasCopies() || (r.saved().GetOptions() != nil && r.Job.Copies.Default > 1)
	return r.unlessRestored(ctx, func(ctx context.Context, spare *dockervolume.Volume) (string, error) {
		return r.fetch(ctx, spare, getsCopies)
	})
}

// Install gives the workspace the files of the spare volume, and keeps those that it has now.
func (r BackupRestore) Install(ctx context.Context) (string, error) {
	return r.unlessRestored(ctx, r.install)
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
		if !spare.Exists {
			return "", errs.New(errs.NotFound, "the fetched files are no longer on %s: repeat the command", spare.Host)
		}
		toolbox, err := spare.Scratch(ctx, r.Image)
		if err != nil {
			return "", err
		}
		defer toolbox.Close(ctx)
		if _, err := r.read(ctx, spare, toolbox); err != nil {
			return "", err
		}
		replayed := dockervolume.Fetched{Volume: spare, Files: toolbox, Entrypoint: r.Job.Entrypoint}
		if err := replayed.Compare(ctx); err != nil {
			return "", fmt.Errorf("compare the backup with the journal since the backup before: %w", err)
		}
		return "the journal leads from the backup before to the same files", nil
	})
}

// read gives a toolbox the files of the backup, or of the job's point, and returns the size of the backup.
func (r BackupRestore) read(ctx context.Context, spare *dockervolume.Volume, toolbox *dockervolume.Toolbox) (size uint64, _ error) {
	point := r.Job.Spec.GetCheckpoint().GetPoint()
	if point.JoinOf(r.name()) != nil { // The journal has all of its files.
		if err := toolbox.Demand(ctx, r.Job.Output, "mkdir", "-p", dockervolume.ScratchDir+dockervolume.DataDir); err != nil {
			return 0, fmt.Errorf("make an empty directory on %s: %w", spare.Host, err)
		}
		return 0, journal{r.Job}.replay(ctx, spare, toolbox, point)
	}
	store := r.saved().GetRepository().GetStore()
	r.Job.Hide(store.GetSecretAccessKey())
	r.Job.Hide(r.Work.GetPasswords()...)
	repo := &restic.Repository{Shell: toolbox, Passwords: r.Work.GetPasswords(), Cache: restoreCache, Output: r.Job.Output}
	err := inBucket(ctx, store, repo, func(ctx context.Context, repo *restic.Repository) error {
		snapshot, err := repo.Find(ctx, r.saved().GetBackupId())
		if err != nil {
			return err
		}
		const copiesOnDisk = 1
		size, err = repo.Restore(ctx, snapshot, dockervolume.ScratchDir, copiesOnDisk, r.Job.startProgress("reading the backup"))
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("%s: %w", store.Location(), err)
	}
	return size, journal{r.Job}.replay(ctx, spare, toolbox, point)
}

func (r BackupRestore) fetch(ctx context.Context, spare *dockervolume.Volume, expires bool) (string, error) {
	if err := spare.Remove(ctx); err != nil {
		return "", err
	}
	toolbox, err := spare.AsScratch(ctx, r.Image, expires)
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
	message := "restored on " + spare.Host
	present := r.Work.Volume(name)
	if present.GetHasCopies() && r.Work.GetInPlace() {
		return message, r.replaceFiles(ctx, spare, present, "") // The update's checkpoint has the present files.
	}
	if present != nil && r.Work.GetInPlace() {
		return "", errs.New(errs.Conflict, "volume %s has become a plain volume: repeat the command", name)
	}
	if present.GetHasCopies() {
		message += fmt.Sprintf(`; "waypoint restore -before=restore %s" returns to its earlier files`, name)
		// The snapshot has the ID of the restore, so that a repeated job takes no other one of half-replaced files.
		return message, r.replaceFiles(ctx, spare, present, r.Work.GetRestore().GetId())
	}
	if present != nil {
		message += "; its earlier files are in the Docker volume " + present.GetSource()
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

// fill makes a volume with copies from the spare volume. It returns false if the volume is to be a plain one.
func (r BackupRestore) fill(ctx context.Context, spare *dockervolume.Volume) (bool, error) {
	name, options := r.name(), r.saved().GetOptions()
	if options == nil {
		return false, nil
	}
	r.Job.Copies.Blocks = []projectfile.Volume{{
		Name:         name,
		Copies:       int(options.GetCopies()),
		Asynchronous: options.GetAsynchronous(),
		Shared:       options.GetShared(),
		Size:         options.GetSizeBytes(),
	}}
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
	j, err := r.Job.openRecord(ctx, present)
	if err != nil {
		return err
	}
	replacement := &replacement{job: j, files: dockervolume.Replacement{Image: r.Image}}
	defer replacement.discard(ctx) // The removal of the spare reports what this leaves.
	if replacement.files.From, err = spare.AsScratch(ctx, r.Image, true); err != nil {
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
