package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/access"
	"waypoint/internal/shorten"
)

const (
	maxBackupBytes = 256 << 10 // of the backups of a project, which are part of its row
	maxPasswords   = 8         // of a volume: the current one and earlier ones
	maxKeepers     = 16        // of a volume
	maxFailure     = 1 << 10   // bytes of an error
)

func aboutVolumeJob(o *op, c *commandpb.VolumeReport) ([]subject, error) {
	spec := o.Job(c.GetReport().GetFence().GetJobId()).GetSpec()
	return changes(access.Object{Project: spec.GetProject(), App: spec.GetApp(), Workspace: spec.GetWorkspace()}), nil
}

// volumeConfigure replaces the schedules of an app. Those that it leaves out are turned off and stay, with their passwords.
func volumeConfigure(o *op, c *commandpb.VolumeConfigure) (*commandpb.Result, error) {
	if err := cmp.Or(o.checkRef(c.GetApp()), o.checkFence(c.GetFence())); err != nil {
		return nil, err
	}
	old := o.Project(c.GetApp().GetProject())
	row := proto.CloneOf(old)
	for _, b := range row.GetBackups() {
		wanted := slices.ContainsFunc(c.GetSchedules(), func(s *commandpb.VolumeSchedule) bool {
			return s.GetSchedule().GetVolume() == b.GetSchedule().GetVolume()
		})
		b.Off = b.GetOff() || proto.Equal(b.GetApp(), c.GetApp()) && !wanted
	}
	for _, s := range c.GetSchedules() {
		if err := applySchedule(o, row, c.GetApp(), s); err != nil {
			return nil, err
		}
	}
	if proto.Equal(row, old) {
		return unchanged(), nil
	}
	if size := proto.Size(&projectpb.Project{Backups: row.GetBackups()}); size > maxBackupBytes && proto.Size(row) > proto.Size(old) && len(c.GetSchedules()) > 0 {
		return nil, errs.New(errs.Exhausted, "the backup blocks of project %q would have %d bytes in all workspaces and may have at most %d: use fewer, or a shorter ca",
			row.GetName(), size, maxBackupBytes)
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// applySchedule adds a schedule to the row of a project, or changes it.
func applySchedule(o *op, row *projectpb.Project, app *apppb.Ref, s *commandpb.VolumeSchedule) error {
	name, store := s.GetSchedule().GetVolume(), s.GetSchedule().GetStore()
	if row.Volume(app.GetWorkspace(), name) == nil {
		return errs.New(errs.NotFound, "project %s has no volume %q in workspace %s", row.GetName(), name, app.GetWorkspace())
	}
	b := row.BackupsOf(app.GetWorkspace(), name)
	if b == nil {
		b = &volumepb.Backups{Id: s.GetId(), Off: true}
		row.Backups = append(row.Backups, b)
	}
	before := proto.CloneOf(b)
	if was := b.GetSchedule().GetStore(); was.GetEndpoint() != store.GetEndpoint() || was.GetBucket() != store.GetBucket() {
		b.SealedKey = nil
	}
	b.App, b.Schedule, b.Off = app, ownSchedule(o, row.GetName(), s.GetSchedule()), false
	if len(s.GetSealedKey()) > 0 {
		b.SealedKey = s.GetSealedKey()
	}
	if store.GetBucket() != "" && len(b.GetSealedKey()) == 0 {
		return errs.New(errs.Invalid, "%w", backuppb.MissingKey(store))
	}
	if s.GetOwnPassword() || len(b.GetSealedPasswords()) == 0 {
		earlier := slices.DeleteFunc(b.GetSealedPasswords(), func(p []byte) bool { return bytes.Equal(p, s.GetSealedPassword()) })
		b.SealedPasswords = append([][]byte{s.GetSealedPassword()}, earlier[:min(len(earlier), maxPasswords-1)]...)
	}
	switch {
	case b.GetStatus() == nil || b.URL() != before.URL():
		b.Status, b.Contents = &backuppb.Status{Since: o.now}, nil
	case before.GetOff():
		b.Status.Since = o.now
	}
	if !proto.Equal(b, before) {
		b.ChangedAt = o.now
		if b.GetStatus().GetBackedUpAt() == nil {
			b.Status.BackupFailure = nil // of a block that has never worked
		}
	}
	return nil
}

// ownSchedule gives a project a folder of its own in a bucket, unless it has inherited the volumes of the destroyed projects of
// its name. With the same password it would otherwise restore their backups, and delete them as expired.
func ownSchedule(o *op, project string, schedule *volumepb.Schedule) *volumepb.Schedule {
	since := o.Predecessor(project).GetInheritance().GetVolumesSince()
	if !o.active(nodeVersion5) || since == 0 || schedule.GetStore().GetBucket() == "" {
		return schedule
	}
	own := proto.CloneOf(schedule)
	own.Store.Path = path.Join(own.GetStore().GetPath(), fmt.Sprintf("generation-%d", since))
	return own
}

// stopBackups turns the backups of an app off when its last deployment is destroyed.
func stopBackups(o *op, app *apppb.Ref) {
	runs := func(b *volumepb.Backups) bool { return b.On() && proto.Equal(b.GetApp(), app) }
	if !slices.ContainsFunc(o.Project(app.GetProject()).GetBackups(), runs) || len(o.Deployments(app, false, 1)) > 0 {
		return
	}
	row := proto.CloneOf(o.Project(app.GetProject()))
	for _, b := range row.GetBackups() {
		b.Off = b.GetOff() || runs(b)
	}
	state.Put(o.WriteTx, row)
}

// checkVolumeJob refuses a job about a volume without backups. Before node protocol 4, the job service refuses all.
func checkVolumeJob(o *op, spec *jobpb.Spec) error {
	switch {
	case !spec.AboutVolume() || !o.active(nodeVersion4):
		return nil
	case o.Project(spec.GetProject()).BackupsOf(spec.GetWorkspace(), spec.GetVolume()) == nil:
		return errs.New(errs.NotFound, "project %s has no backups of a volume %q in workspace %s: see \"waypoint volume list\"", spec.GetProject(), spec.GetVolume(), spec.GetWorkspace())
	case !spec.BesideApps() && spec.GetApp() != "":
		return errs.New(errs.Invalid, "the restore of a volume is for all apps that use it: leave out the app")
	}
	return nil
}

// volumeReport records a backup, a restore test, or where a restored volume is.
func volumeReport(o *op, c *commandpb.VolumeReport) (*commandpb.Result, error) {
	report := c.GetReport()
	if err := o.checkFence(report.GetFence()); err != nil {
		return nil, err
	}
	job := o.Job(report.GetFence().GetJobId())
	spec := job.GetSpec()
	row := proto.CloneOf(o.Project(spec.GetProject()))
	b := row.BackupsOf(spec.GetWorkspace(), spec.GetVolume())
	if !spec.AboutVolume() || b == nil {
		return nil, errs.New(errs.PermissionDenied, "only a job about a volume may do this")
	}
	if spec.BesideApps() && b.GetStatus().GetSince().AsTime().After(job.GetAssignedAt().AsTime()) {
		return unchanged(), nil // the job may have used another store
	}
	switch spec.GetOperation() {
	case jobpb.Operation_OPERATION_VOLUME_BACKUP:
		b.Status.BackedUpAt, b.Contents = job.GetAssignedAt(), report.GetContents()
		var keepers []*volumepb.Keeper
		for _, host := range report.GetKeepers() {
			keepers = append(keepers, &volumepb.Keeper{Host: host, BackedUpAt: job.GetAssignedAt()})
		}
		keepers = append(keepers, slices.DeleteFunc(b.GetKeepers(), func(k *volumepb.Keeper) bool {
			return slices.Contains(report.GetKeepers(), k.GetHost()) || slices.Contains(report.GetEmptied(), k.GetHost())
		})...)
		b.Keepers = keepers[:min(len(keepers), maxKeepers)]
	case jobpb.Operation_OPERATION_VOLUME_TEST:
		b.Status.TestedAt = o.now
	default:
		if report.GetHost() == "" || report.GetMachine() == "" {
			return nil, errs.New(errs.Invalid, "the report of a restore needs the machine that has the volume")
		}
		recordRestoredVolume(o, row.Volume(spec.GetWorkspace(), spec.GetVolume()), report, o.Runner(job.GetRunnerId()).GetHost())
	}
	state.Put(o.WriteTx, row)
	return done(), nil
}

// recordBackupFailure records that a job has not made its backup or restore test, also if its runner was lost.
func recordBackupFailure(o *op, spec *jobpb.Spec, reason string) {
	if !spec.BesideApps() || o.Project(spec.GetProject()).BackupsOf(spec.GetWorkspace(), spec.GetVolume()) == nil {
		return
	}
	row := proto.CloneOf(o.Project(spec.GetProject()))
	status := row.BackupsOf(spec.GetWorkspace(), spec.GetVolume()).GetStatus()
	failure := &backuppb.Failure{At: o.now, Error: shorten.Prefix(reason, maxFailure)}
	if spec.GetOperation() == jobpb.Operation_OPERATION_VOLUME_TEST {
		status.TestFailure = failure
	} else {
		status.BackupFailure = failure
	}
	state.Put(o.WriteTx, row)
}
