package runner

import (
	"context"
	"errors"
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

// keepers is how many other machines get a backup, each into a repository of its own.
const keepers = 2

// volumeBackup backs up a volume while its apps run.
type volumeBackup struct{ *volumeJob }

func (j volumeBackup) run(ctx context.Context) (string, error) {
	v, places := j.work.GetVolume(), j.places(j.work.GetMachines())
	switch {
	case !j.here() && j.volume.Host == v.GetHost():
		_ = observe(ctx, j.api, j.config.Host, []*volumepb.Volume{{Project: j.spec.GetProject(), Volume: v}}) // The error below says more.
		return "", errs.New(errs.NotFound, "the Docker engine on %s has lost volume %s: run \"waypoint volume restore %s\"", v.GetHost(), v.GetSource(), v.GetName())
	case !j.here():
		return "", errs.New(errs.Conflict, "the volume is in the Docker engine on %s, and this runner uses that on %s", v.GetHost(), j.volume.Host)
	case len(places) == 0:
		return "", errs.New(errs.Conflict, `no other machine can keep the backups: set "to" in the backup block, or start "waypoint runner agent" on another machine`)
	}
	toolbox, err := j.volume.Reader(ctx, j.backups.GetSchedule().GetImage())
	if err != nil {
		return "", err
	}
	defer toolbox.Close(ctx)
	report := &volumepb.ReportRequest{}
	var done []string
	var failures []error
	for _, place := range places {
		err := j.use(ctx, place, toolbox, dockervolume.CacheDir, func(ctx context.Context, repo *restic.Repository) error { return j.to(ctx, place, repo, report) })
		if err != nil {
			failures = append(failures, err)
		} else {
			done = append(done, place)
		}
		if len(done) == keepers || ctx.Err() != nil {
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
	if j.backups.URL() == "" {
		report.Keepers = done
	}
	report.Emptied = j.emptyFormer(ctx, done)
	return message, j.report(ctx, report)
}

// oneLine joins errors for a table's cell.
func oneLine(failures []error) error {
	return errors.New(strings.ReplaceAll(errors.Join(failures...).Error(), "\n", "; "))
}

// to makes the backup in one place, and deletes expired ones there.
func (j volumeBackup) to(ctx context.Context, place string, repo *restic.Repository, report *volumepb.ReportRequest) error {
	progress := j.progress("to " + place)
	list, err := repo.Open(ctx, true)
	if err != nil {
		return err
	}
	now := j.attempt.job.GetAssignedAt().AsTime().Truncate(time.Second) // by the cluster's clock, as in the status
	if len(list) > 0 && j.backups.GetStatus().GetBackedUpAt() == nil {
		j.printf("%s has %s already; to get the newest of them: waypoint volume restore -at=%s %s\n",
			place, amount.Count(len(list), "backup"), list[len(list)-1].Time.UTC().Format(time.RFC3339), j.spec.GetVolume())
	}
	summary, err := repo.Backup(ctx, dockervolume.DataDir, now, progress)
	if err != nil {
		return err
	}
	j.printf("%s: %s, %s, of which %s are new\n", place, amount.Count(summary.Files, "file"), amount.Bytes(summary.Bytes), amount.Bytes(summary.Added))
	list = append(list, restic.Snapshot{Time: now})
	if expired := restic.Expired(list, j.backups.GetSchedule().GetKeep().AsDuration(), j.since(), now); expired > 0 {
		if err := repo.Forget(ctx, list[:expired]); err != nil {
			j.printf("%s: cannot delete expired backups: %v\n", place, err)
		} else {
			j.printf("%s: deleted %s\n", place, amount.Count(expired, "expired backup"))
			list = list[expired:]
		}
	}
	if int(report.GetContents().GetCount()) < len(list) {
		report.Contents = &volumepb.Contents{Bytes: summary.Bytes, Count: uint32(len(list)), OldestAt: timestamppb.New(list[0].Time)}
	}
	return nil
}

// since returns when backups of the volume began on its present machine.
func (j volumeBackup) since() time.Time {
	return slices.MaxFunc([]time.Time{j.backups.GetStatus().GetSince().AsTime(), j.work.GetVolume().GetCreatedAt().AsTime()}, time.Time.Compare)
}

// emptyFormer deletes the repositories of machines that get no backups any more, once all in them are expired. It
// returns these machines.
func (j volumeBackup) emptyFormer(ctx context.Context, current []string) (emptied []string) {
	limit := j.attempt.job.GetAssignedAt().AsTime().Add(-j.backups.GetSchedule().GetKeep().AsDuration())
	for _, k := range j.backups.GetKeepers() {
		if slices.Contains(current, k.GetHost()) || k.GetBackedUpAt().AsTime().After(limit) || j.since().After(limit) {
			continue
		}
		if (keeper.Remote{API: j.api, Host: k.GetHost()}).Delete(ctx) == nil { // otherwise with the next backup
			j.printf("%s: deleted its backups, which are all expired\n", k.GetHost())
			emptied = append(emptied, k.GetHost())
		}
	}
	return emptied
}
