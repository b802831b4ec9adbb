package runner

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"waypoint/api/checkpointpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/internal/allowance"
	"waypoint/internal/task"
	"waypoint/runner/databases"
	"waypoint/runner/job"
)

// parallelVolumes is how many volumes of a workspace are restored at a time.
const parallelVolumes = 4

// recoveryData is the volumes and databases that an attempt has to restore.
type recoveryData struct {
	*recoveryStage
	databases []databases.Recovery
	volumes   []string
	// targets selects a runner for each volume. Its files are installed where they were fetched.
	targets map[string]*jobpb.Target
}

func newRecoveryData(s *recoveryStage) recoveryData {
	d := recoveryData{recoveryStage: s, targets: map[string]*jobpb.Target{}}
	c, restore := s.work.GetCheckpoint(), s.work.GetRestore()
	for _, db := range c.GetDatabases() {
		if !slices.Contains(restore.GetLackingDatabases(), db.GetName()) {
			job := databaseStage{s.operation}.job()
			if db.GetRecord().GetConfined() {
				job.Forbidden = allowance.Forbidden(s.Registration.GetAllowances())
			}
			d.databases = append(d.databases, databases.Recovery{Job: job, Work: s.work, Saved: db, Images: s.images})
		}
	}
	for _, v := range c.GetVolumes() {
		if v.GetBackupId() != "" && !slices.Contains(restore.GetVolumes(), v.GetName()) {
			d.volumes = append(d.volumes, v.GetName())
			d.targets[v.GetName()] = d.runnerFor(s.work.Volume(v.GetName()))
		}
	}
	return d
}

// runnerFor selects a runner on the machine of a present volume. For nil it selects one beside the workspace's other
// volumes, because an app may have several.
func (d recoveryData) runnerFor(present *deploymentpb.Volume) *jobpb.Target {
	beside := cmp.Or(present, cmp.Or(d.work.GetVolumes()...))
	if beside == nil {
		return job.HostTarget(d.Job, d.Host)
	}
	return job.HostTarget(d.Job, beside.Agent())
}

// fetch reads the backups into volumes and databases that no app uses.
func (d recoveryData) fetch(ctx context.Context) error {
	return d.each(ctx, "fetch", jobpb.CheckpointWork_STEP_FETCH, func(db databases.Recovery) (string, error) {
		return db.Fetch(ctx)
	})
}

// install puts what was fetched in the place of the present data.
func (d recoveryData) install(ctx context.Context) error {
	isLeftOut := func(db databases.Recovery) bool { return db.Saved.GetRepository() == nil }
	d.databases = slices.DeleteFunc(slices.Clone(d.databases), isLeftOut)
	return d.each(ctx, "restore", jobpb.CheckpointWork_STEP_INSTALL, func(db databases.Recovery) (string, error) {
		message, err := db.Install(ctx)
		return cmp.Or(message, "restored"), err
	})
}

// each takes a step for all volumes and databases, and goes on after failures so that it can name all of them. The
// databases take turns, because each chooses an address in the workspace's network.
func (d recoveryData) each(
	ctx context.Context, verb string, step jobpb.CheckpointWork_Step, forDatabase func(databases.Recovery) (string, error),
) error {
	volumeFailures := make([]error, len(d.volumes))
	slots := make(chan struct{}, parallelVolumes)
	var parts task.WaitGroup
	for i, volume := range d.volumes {
		parts.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			name := verb + " volume " + volume
			volumeFailures[i] = d.Stage(name, "", func() (string, error) {
				return d.submitPart(ctx, volume, step, d.Progress(name))
			})
		})
	}
	var failures []error
	for _, db := range d.databases {
		err := d.Stage(verb+" database", db.Saved.GetName(), func() (string, error) { return forDatabase(db) })
		failures = append(failures, err)
	}
	parts.Wait()
	return errors.Join(slices.Concat(failures, volumeFailures)...)
}

// discard removes what was fetched, also in a job that was canceled. A workspace that cannot serve without the restore
// keeps the databases for the next job.
func (d recoveryData) discard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), job.CallTimeout)
	defer cancel()
	if d.phase() == projectpb.Restore_PHASE_FETCHING {
		for _, db := range d.databases {
			db.Discard(ctx)
		}
	}
	for _, volume := range d.volumes {
		if _, err := d.submitPart(ctx, volume, jobpb.CheckpointWork_STEP_DISCARD, func(string) {}); err != nil {
			d.Printf("Warning: cannot remove the fetched files of volume %s: %v\n", volume, err)
		}
	}
}

// submitPart takes a step for a volume on its machine.
func (d recoveryData) submitPart(
	ctx context.Context, volume string, step jobpb.CheckpointWork_Step, progress func(string),
) (string, error) {
	work := &jobpb.CheckpointWork{Id: d.Spec.GetCheckpoint().GetId(), Step: step}
	return job.RunPart(ctx, d.Job, job.NewPart(d.Job, d.targets[volume], volume, work), progress)
}

// runPart is the other end of submitPart. It finds restic's image itself, because the submitter may be the runner of a
// user who must not choose what runs as root on this machine.
func (s *recoveryStage) runPart(ctx context.Context, stage string) (_ string, err error) {
	if err := s.load(ctx); err != nil {
		return "", err
	}
	c := s.work.GetCheckpoint()
	image := c.Volume(s.Spec.GetVolume()).GetToolImage()
	if c != nil && s.Spec.GetCheckpoint().GetStep() != jobpb.CheckpointWork_STEP_DISCARD {
		c.Images = slices.DeleteFunc(c.Images, func(i *checkpointpb.Image) bool { return i.GetName() != image })
		if s.images, err = restoreImages(ctx, s.operation, c); err != nil {
			return "", err
		}
	}
	return volumeJob(s.operation, stage).Recover(ctx, s.work, cmp.Or(s.images[image], image))
}
