package volumes

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/internal/amount"
	"waypoint/runner/volumes/dockervolume"
	"waypoint/runner/volumes/keeper"
	"waypoint/runner/volumes/restic"
)

const (
	// keepersPerBackup is how many other machines get a backup, each into a repository of its own.
	keepersPerBackup = 2
	// reportedTimes is of how many backups the cluster learns the time, so that a restore can choose the nearest one.
	reportedTimes = 100
)

// backup implements Job.Backup. It succeeds if at least one place has got the backup.
func (j *openJob) backup(ctx context.Context) (string, error) {
	if !j.hasCopies() && !j.isHere() {
		return "", j.explainAbsence(ctx)
	}
	places := j.places(j.work.GetMachines())
	if len(places) == 0 {
		return "", errs.New(errs.Conflict, `no other machine can keep the backups: set "to" in the backup block, `+
			`or start "waypoint runner agent" on another machine`)
	}
	toolbox, err := j.reader(ctx)
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)

	report := &volumepb.ReportRequest{}
	var done []string
	var failures []error
	for _, place := range places {
		backupThere := func(ctx context.Context, repo *restic.Repository) error {
			return j.backupTo(ctx, place, repo, report)
		}
		if err := j.withRepository(ctx, place, toolbox, dockervolume.CacheDir, backupThere); err != nil {
			failures = append(failures, err)
		} else {
			done = append(done, place)
		}
		if len(done) == keepersPerBackup || ctx.Err() != nil {
			break
		}
	}
	if len(done) == 0 {
		return "", oneLine(failures)
	}

	message := fmt.Sprintf("%s to %s", amount.Bytes(report.GetContents().GetBytes()), strings.Join(done, " and "))
	if len(failures) > 0 {
		message += fmt.Sprintf("; not to %v", oneLine(failures))
	}
	if !j.hasBucket() {
		report.Keepers = done
	}
	report.Emptied = j.emptyFormerKeepers(ctx, done)
	return message, j.report(ctx, report)
}

// explainAbsence returns the error for a volume that this machine does not have. If the machine should have the
// volume, it also tells the cluster that the volume is missing.
func (j *openJob) explainAbsence(ctx context.Context) error {
	recorded := j.work.GetVolume()
	if j.volume.Host != recorded.GetHost() {
		return errs.New(errs.Conflict, "the volume is in the Docker engine on %s, and this runner uses that on %s",
			recorded.GetHost(), j.volume.Host)
	}
	records := []*volumepb.Volume{{Project: j.Spec.GetProject(), Volume: recorded}}
	_ = Observe(ctx, j.api(), j.Host, records) // The error below says more.
	return errs.New(errs.NotFound, "the Docker engine on %s has lost volume %s: run \"waypoint restore %s\"",
		recorded.GetHost(), recorded.GetSource(), recorded.GetName())
}

// backupTo makes the backup in one place, and deletes the expired backups there. The report gets the contents of the
// place that has the most backups.
func (j *openJob) backupTo(
	ctx context.Context, place string, repo *restic.Repository, report *volumepb.ReportRequest,
) error {
	progress := j.startProgress("to " + place)
	snapshots, err := repo.Open(ctx, true)
	if err != nil {
		return err
	}
	snapshots = slices.DeleteFunc(snapshots, restic.Snapshot.IsOfCheckpoint)
	isFirstBackup := j.backups.GetStatus().GetBackedUpAt() == nil
	if isFirstBackup && len(snapshots) > 0 {
		newest := snapshots[len(snapshots)-1].Time.UTC().Format(time.RFC3339)
		j.printf("%s has %s already; to get the newest of them: waypoint restore -at=%s %s\n",
			place, amount.Count(len(snapshots), "backup"), newest, j.Spec.GetVolume())
	}

	// The snapshot gets its time from the cluster's clock, as the status of the volume does.
	now := j.AssignedAt.Truncate(time.Second)
	summary, err := repo.Backup(ctx, dockervolume.DataDir, now, progress)
	if err != nil {
		return err
	}
	j.printf("%s: %s, %s, of which %s are new\n",
		place, amount.Count(summary.Files, "file"), amount.Bytes(summary.Bytes), amount.Bytes(summary.Added))
	snapshots = append(snapshots, restic.Snapshot{Time: now})

	if expired := restic.Expired(snapshots, j.retention(), j.backupsBegan(), now); expired > 0 {
		if err := repo.Forget(ctx, snapshots[:expired]); err != nil {
			j.printf("%s: cannot delete expired backups: %v\n", place, err)
		} else {
			j.printf("%s: deleted %s\n", place, amount.Count(expired, "expired backup"))
			snapshots = snapshots[expired:]
		}
	}
	if int(report.GetContents().GetCount()) < len(snapshots) {
		report.Contents = &volumepb.Contents{
			Bytes:    summary.Bytes,
			Count:    uint32(len(snapshots)),
			OldestAt: timestamppb.New(snapshots[0].Time),
		}
		for _, s := range snapshots[max(0, len(snapshots)-reportedTimes):] {
			report.Contents.Times = append(report.Contents.Times, timestamppb.New(s.Time))
		}
	}
	return nil
}

// retention returns how long backups are kept.
func (j *openJob) retention() time.Duration { return j.backups.GetSchedule().GetKeep().AsDuration() }

// backupsBegan returns when the backups of the volume began on its present machine.
func (j *openJob) backupsBegan() time.Time {
	enabledAt := j.backups.GetStatus().GetSince().AsTime()
	createdAt := j.work.GetVolume().GetCreatedAt().AsTime()
	if createdAt.After(enabledAt) {
		return createdAt
	}
	return enabledAt
}

// emptyFormerKeepers deletes the repositories of keepers that no longer get backups, once all backups there have
// expired. It returns the host names of these keepers.
func (j *openJob) emptyFormerKeepers(ctx context.Context, current []string) (emptied []string) {
	expiredUntil := j.AssignedAt.Add(-j.retention())
	if j.backupsBegan().After(expiredUntil) {
		return nil // Nothing expires yet: restic.Expired says why.
	}
	for _, k := range j.backups.GetKeepers() {
		host := k.GetHost()
		if slices.Contains(current, host) || k.GetBackedUpAt().AsTime().After(expiredUntil) {
			continue
		}
		remote := keeper.Remote{API: j.api(), Host: host}
		if err := remote.Delete(ctx); err != nil {
			continue // The next backup tries again.
		}
		j.printf("%s: deleted its backups, which are all expired\n", host)
		emptied = append(emptied, host)
	}
	return emptied
}
