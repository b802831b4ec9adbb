package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/volumepb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/engine"
	"waypoint/runner/plugin"
	"waypoint/runner/projectfile"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// recovery brings back one volume of a checkpoint on this machine. The files first go into a spare volume, which no
// app finds, so that a damaged backup changes nothing.
type recovery struct {
	*Job
	work      *workspacepb.GetWorkResponse
	saved     *checkpointpb.Volume
	image     string
	spare     *dockervolume.Volume
	spareName string
}

// Recover does the job's step for its volume, in the restore of a workspace. The image has restic.
func (j *Job) Recover(ctx context.Context, work *workspacepb.GetWorkResponse, image string) (string, error) {
	name, id := j.Spec.GetVolume(), work.GetRestore().GetId()
	if slices.Contains(work.GetRestore().GetVolumes(), name) {
		return "it is restored already", nil // The spare volume may be the workspace's own by now.
	}
	spareName := engine.ObjectName(j.App.Project, j.App.Workspace+"_"+name, strings.ToLower(id))
	spare, err := dockervolume.Open(ctx, j.App, spareName, j.Output)
	if err != nil {
		return "", err
	}
	defer spare.Close()
	r := &recovery{
		Job: j, work: work, saved: work.GetCheckpoint().Volume(name), image: image, spare: spare, spareName: spareName,
	}
	if work.Volume(name).GetSource() == spareName {
		return "", errs.New(errs.Conflict, "volume %s is in use: repeat the command", spareName)
	}
	switch j.Spec.GetCheckpoint().GetStep() {
	case jobpb.CheckpointWork_STEP_FETCH:
		message, err := r.fetch(ctx)
		if err != nil {
			return "", errors.Join(err, spare.Remove(context.WithoutCancel(ctx)))
		}
		return message, nil
	case jobpb.CheckpointWork_STEP_INSTALL:
		return r.install(ctx)
	}
	return "the fetched files are removed", spare.Remove(ctx)
}

// fetch fills the spare volume with the verified files of the backup.
func (r *recovery) fetch(ctx context.Context) (string, error) {
	store := r.saved.GetRepository().GetStore()
	r.Hide(store.GetSecretAccessKey())
	r.Hide(r.work.GetPasswords()...)
	if err := r.spare.Remove(ctx); err != nil {
		return "", err
	}
	toolbox, err := r.spare.AsScratch(ctx, r.image)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	repo := &restic.Repository{Shell: toolbox, Passwords: r.work.GetPasswords(), Cache: restoreCache, Output: r.Output}
	var size uint64
	err = inBucket(ctx, store, repo, func(ctx context.Context, repo *restic.Repository) error {
		snapshot, err := repo.Find(ctx, r.saved.GetBackupId())
		if err != nil {
			return err
		}
		const copiesOnDisk = 1
		size, err = repo.Restore(ctx, snapshot, dockervolume.ScratchDir, copiesOnDisk, r.startProgress("reading the backup"))
		return err
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", store.Location(), err)
	}
	// Restic does not sync, and after a loss of power the cluster would still take the volume for restored.
	code, err := toolbox.Run(ctx, []string{"sync"}, nil, r.Output, r.Output)
	if err == nil && code != 0 {
		err = fmt.Errorf("sync the files on %s: exit code %d", r.spare.Host, code)
	}
	return fmt.Sprintf("read and verified %s on %s", amount.Bytes(size), r.spare.Host), err
}

// install gives the workspace the files of the spare volume, and keeps those that it has now. No app may run.
func (r *recovery) install(ctx context.Context) (string, error) {
	name := r.saved.GetName()
	if !r.spare.Exists {
		return "", errs.New(errs.NotFound, "the fetched files are no longer on %s: repeat the command", r.spare.Host)
	}
	message := "restored on " + r.spare.Host
	present := r.work.Volume(name)
	if present.GetHasCopies() {
		if err := r.replaceFiles(ctx, present); err != nil {
			return "", err
		}
		message += fmt.Sprintf(`; "waypoint volume restore -before=restore %s" returns to its earlier files`, name)
		return message, r.spare.Remove(ctx)
	}
	if present != nil {
		message += "; its earlier files are in the Docker volume " + present.GetSource()
	}
	hasCopies, err := r.fill(ctx)
	if err != nil {
		return "", err
	}
	if hasCopies {
		return message, r.spare.Remove(ctx)
	}
	id, err := r.spare.Identify(ctx)
	if err != nil {
		return "", err
	}
	plain := &deploymentpb.Volume{Name: name, Source: r.spareName, Host: r.spare.Host, Machine: r.spare.Machine, Id: id}
	return message, r.record(ctx, plain)
}

// fill makes a volume with copies from the spare volume. It returns false if the volume is to be a plain one.
func (r *recovery) fill(ctx context.Context) (bool, error) {
	name, options := r.saved.GetName(), r.saved.GetOptions()
	if options == nil {
		return false, nil
	}
	r.Copies.Blocks = []projectfile.Volume{{
		Name:         name,
		Copies:       int(options.GetCopies()),
		Asynchronous: options.GetAsynchronous(),
		Shared:       options.GetShared(),
		Size:         options.GetSizeBytes(),
	}}
	r.Progress("copying the files")
	_, err := r.Copies.Fill(ctx, plugin.Volume{Name: name, Source: r.spareName, Host: r.spare.Host})
	isDirectory := strings.HasPrefix(name, "dir-") // Deployments look for these only among the volumes with copies.
	if errs.Is(err, errs.Unimplemented) && !isDirectory {
		fmt.Fprintf(r.Output, "volume %s becomes a plain volume: %v\n", name, err)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := r.Copies.EndFill(ctx, name); err != nil {
		return false, err
	}
	return true, r.record(ctx, &deploymentpb.Volume{Name: name, HasCopies: true})
}

// replaceFiles copies the spare volume into the workspace's volume with copies.
func (r *recovery) replaceFiles(ctx context.Context, present *deploymentpb.Volume) error {
	volume, err := dockervolume.Open(ctx, r.App, present.GetSource(), r.Output)
	if err != nil {
		return err
	}
	defer volume.Close()
	toolbox, err := r.spare.AsScratch(ctx, r.image)
	if err != nil {
		return err
	}
	defer toolbox.Close(ctx)
	replacement := dockervolume.Replacement{
		From:  toolbox,
		Image: r.image,
		Done:  func() error { return r.record(ctx, &deploymentpb.Volume{Name: present.GetName(), HasCopies: true}) },
	}
	// The snapshot has the ID of the restore, so that a repeated job takes no other one of half-replaced files.
	open := &openJob{Job: r.Job, work: &volumepb.GetWorkResponse{Volume: present}, volume: volume}
	return open.replaceCopies(ctx, replacement, r.work.GetRestore().GetId())
}

// record tells the cluster that the volume has all of its files.
func (r *recovery) record(ctx context.Context, v *deploymentpb.Volume) error {
	_, err := workspacepb.NewRestoreServiceClient(r.Conn).Advance(ctx, &workspacepb.AdvanceRequest{Volume: v})
	return err
}
