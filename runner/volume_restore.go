package runner

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"waypoint/api/deploymentpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/restic"
)

// volumeRestore restores a backup into a scratch volume: as a test, or to replace the files of the volume.
type volumeRestore struct{ *volumeJob }

// test restores the newest backup from each place that has it and is connected, and checks the repository.
func (j volumeRestore) test(ctx context.Context) (string, error) {
	hosts := j.backups.NewestKeepers()
	if up := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return !slices.Contains(j.work.GetMachines(), host) }); len(up) > 0 {
		hosts = up
	}
	places := j.places(hosts)
	if len(places) == 0 {
		return "", j.noBackup()
	}
	var size uint64
	for _, place := range places {
		toolbox, err := j.volume.Scratch(ctx, j.backups.GetSchedule().GetImage())
		if err != nil {
			return "", err
		}
		err = j.use(ctx, place, toolbox, ownCache, func(ctx context.Context, repo *restic.Repository) error {
			progress := j.progress("from " + place)
			list, err := repo.Open(ctx, false)
			if err != nil || len(list) == 0 {
				return cmp.Or(err, j.noBackup())
			}
			if size, err = repo.Restore(ctx, list[len(list)-1], dockervolume.ScratchDir, 1, progress); err != nil {
				return err
			}
			return repo.Check(ctx)
		})
		toolbox.Close(ctx)
		if err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("restored and verified %s from %s", amount.Bytes(size), strings.Join(places, " and ")), j.report(ctx, &volumepb.ReportRequest{})
}

func (j volumeRestore) noBackup() error {
	return errs.New(errs.NotFound, "there is no backup yet: make one with \"waypoint volume backup %s\"", j.spec.GetVolume())
}

// run restores the volume on this machine. Its apps run until the backup is here and verified.
func (j volumeRestore) run(ctx context.Context) (string, error) {
	serving, err := j.serving(ctx)
	if err != nil {
		return "", err
	}
	now, source := j.attempt.job.GetAssignedAt().AsTime(), j.work.GetVolume().GetSource()
	r := dockervolume.Replacement{Image: j.backups.GetSchedule().GetImage(), Before: source + "-before-" + now.Format("20060102-150405"), Done: func() error {
		return j.reportRestored(ctx)
	}}
	r.Entrypoint = j.config.findEntrypoint
	for _, d := range serving {
		r.Serving = append(r.Serving, d.GetId())
	}
	if r.Elsewhere, err = j.elsewhere(ctx); err != nil {
		return "", err
	}
	if err := j.volume.CheckReplace(ctx, r.Serving); err != nil {
		return "", err
	}
	var restored restic.Snapshot
	if r.From, restored, err = j.fetch(ctx); err != nil {
		return "", err
	}
	defer r.From.Close(ctx)
	j.progress("replacing the files")
	started, err := j.volume.Replace(ctx, r)
	if err != nil {
		return "", err
	}
	message := fmt.Sprintf("on %s, from the backup of %s (%s old)", j.volume.Host, timeText(restored.Time), amount.Span(now.Sub(restored.Time)))
	if j.volume.Exists {
		message += "; its earlier files are in the Docker volume " + r.Before
	}
	if v := j.work.GetVolume(); !j.here() && !v.Missing() && v.GetHost() != j.volume.Host {
		message += "; newer files stay on " + v.GetHost()
	}
	for _, d := range serving {
		if d.GetStorage().Has(j.spec.GetVolume()) && !slices.Contains(started, d.GetId()) {
			message += fmt.Sprintf("; %s does not run here yet: restore its other volumes, if it has any, or run \"waypoint up\"", d.GetApp().GetApp())
		}
	}
	return message, nil
}

// reportRestored records that the volume on this machine is the project's from now on, even if the job was canceled.
func (j volumeRestore) reportRestored(ctx context.Context) error {
	ctx, cancel := recording(ctx)
	defer cancel()
	id, err := j.volume.Identify(ctx)
	if err != nil {
		return err
	}
	return j.report(ctx, &volumepb.ReportRequest{Host: j.volume.Host, Machine: j.volume.Machine, VolumeId: id})
}

func timeText(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// serving returns the deployments of the workspace that should have instances.
func (j volumeRestore) serving(ctx context.Context) (list []*deploymentpb.Deployment, err error) {
	answer, err := j.deployments.Status(ctx, &deploymentpb.StatusRequest{App: j.workspace()})
	for _, app := range answer.GetApps() {
		if d := app.GetDeployment(); d.GetStatus() == deploymentpb.Status_STATUS_SUCCEEDED && d.GetInstances() > 0 {
			list = append(list, d)
		}
	}
	return list, err
}

// elsewhere returns the volumes of the workspace that are missing or on other machines, by their names in the engine.
func (j volumeRestore) elsewhere(ctx context.Context) (names []string, err error) {
	answer, err := j.api.List(ctx, &volumepb.ListRequest{App: j.workspace()})
	for _, v := range answer.GetVolumes() {
		if v.GetVolume().Missing() || v.GetVolume().GetHost() != j.volume.Host {
			names = append(names, v.GetVolume().GetSource())
		}
	}
	return names, err
}

// found is a backup in a place.
type found struct {
	restic.Snapshot
	place string
}

// fetch returns a toolbox with the files of the backup that the job asks for. If one machine's copy is damaged, another may
// have the same backup.
func (j volumeRestore) fetch(ctx context.Context) (*dockervolume.Toolbox, restic.Snapshot, error) {
	var copies []found
	for {
		toolbox, err := j.volume.Scratch(ctx, j.backups.GetSchedule().GetImage())
		if err != nil {
			return nil, restic.Snapshot{}, err
		}
		if copies == nil {
			copies, err = j.find(ctx, toolbox)
		}
		if err == nil {
			if err = j.fetchFrom(ctx, toolbox, copies[0]); err == nil {
				return toolbox, copies[0].Snapshot, nil
			}
		}
		toolbox.Close(ctx)
		if len(copies) <= 1 || ctx.Err() != nil {
			return nil, restic.Snapshot{}, fmt.Errorf("%w; nothing was changed", err)
		}
		j.printf("%v\n", err)
		copies = copies[1:]
	}
}

func (j volumeRestore) fetchFrom(ctx context.Context, toolbox *dockervolume.Toolbox, from found) error {
	return j.use(ctx, from.place, toolbox, ownCache, func(ctx context.Context, repo *restic.Repository) error {
		progress := j.progress("from " + from.place)
		if _, err := repo.Open(ctx, false); err != nil {
			return err
		}
		size, err := repo.Restore(ctx, from.Snapshot, dockervolume.ScratchDir, 2, progress) // they are copied into the volume
		if err == nil {
			j.printf("%s: restored and verified %s\n", from.place, amount.Bytes(size))
		}
		return err
	})
}

// find returns the copies of the newest backup that the job allows, at least one.
func (j volumeRestore) find(ctx context.Context, toolbox *dockervolume.Toolbox) ([]found, error) {
	var hosts []string
	for _, k := range j.backups.GetKeepers() {
		hosts = append(hosts, k.GetHost())
	}
	var all []found
	var failures []error
	for _, place := range j.places(hosts) {
		err := j.use(ctx, place, toolbox, ownCache, func(ctx context.Context, repo *restic.Repository) error {
			list, err := repo.Open(ctx, false)
			for _, s := range list {
				all = append(all, found{s, place})
			}
			return err
		})
		if err != nil {
			failures = append(failures, err)
		}
	}
	switch {
	case len(all) == 0 && len(failures) > 0:
		return nil, oneLine(failures)
	case len(all) == 0:
		return nil, j.noBackup()
	case len(failures) > 0:
		j.printf("not available: %v\n", oneLine(failures))
	}
	slices.SortStableFunc(all, func(a, b found) int { return b.Time.Compare(a.Time) })
	until := j.spec.GetBackupAt()
	at := slices.IndexFunc(all, func(f found) bool { return until == nil || !f.Time.After(until.AsTime()) })
	if at < 0 {
		return nil, errs.New(errs.NotFound, "there is no backup until %s: the oldest is of %s", timeText(until.AsTime()), timeText(all[len(all)-1].Time))
	}
	chosen := all[at].Time
	return slices.DeleteFunc(all, func(f found) bool { return !f.Time.Equal(chosen) }), nil
}
