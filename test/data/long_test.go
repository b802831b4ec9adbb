//go:build faults

package data_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"waypoint/api/databasepb"
	"waypoint/test/data"
	"waypoint/test/harness"
	"waypoint/test/must"
	"waypoint/test/s3"
	"waypoint/test/trials"
)

// TestDataSurvivesFaults injects one fault after the other into the same site. Replaced begins with the machine of the
// synchronous replica off.
func TestDataSurvivesFaults(t *testing.T) {
	site := start(t)
	store := s3.Start(t, "10.78.0.254:0") // where the machines reach the test
	must.NoError(t, site.Deploy(t.Context(), example, "backup {\n"+store.Attributes("guestbook")+"}\n"))
	faults := []data.Fault{
		data.PrimaryFrozen(), data.ReplicationCut(), data.ServersAway(), data.PrimaryOff(),
		data.Switchover(), data.PrimaryKilled(), data.ProxyKilled(), data.PatroniSilent(), data.PatroniPaused(), data.DiskFull(),
		data.ReplicaBehind(), data.CutFrom(), data.CutTo(), data.CutOff(), data.LeaderKilled(), data.TwoOff(), data.Replaced(),
		storeUnreachable(store), // last, because it also needs backups to work after all those failovers
	}
	for _, fault := range trials.Draw(t, 3, faults) {
		t.Run(fault.Name, func(t *testing.T) {
			result := try(t, site, fault)
			// A lock that nobody revokes lasts for at least 18 s.
			endsEarly := fault.Name == data.PrimaryKilled().Name || fault.Name == data.PrimaryOff().Name
			if endsEarly && result.Pause >= 18*time.Second {
				t.Errorf("writes paused for %s: the lock was not revoked", result.Pause)
			}
		})
	}
}

// storeUnreachable stands for a day without the store: twice, more WAL is written than may wait for it.
func storeUnreachable(store *s3.Store) data.Fault {
	return data.Fault{
		Name: "backup store unreachable",
		Inject: func(ctx context.Context, s *data.Scene) error {
			if err := awaitBackup(ctx, s.Site, time.Time{}); err != nil {
				return err
			}
			store.SetReachable(false)
			for range 2 {
				if err := exceedBacklog(ctx, s.Primary); err != nil {
					return err
				}
			}
			return harness.Until(ctx, 3*time.Minute, func() error {
				shown, err := s.Swarm.Cluster.Run(ctx, "database", "status")
				if err == nil && !strings.Contains(shown, "backups fail") {
					err = fmt.Errorf("the status has no alarm:\n%s", shown)
				}
				return err
			})
		},
		Mend: func(ctx context.Context, s *data.Scene) error {
			store.SetReachable(true)
			return awaitBackup(ctx, s.Site, time.Now())
		},
	}
}

// exceedBacklog writes 96 MiB of WAL, which is more than a tenth of the disk, and waits until the primary has given up the first of it.
func exceedBacklog(ctx context.Context, primary data.Member) error {
	first, err := primary.SQL(ctx, "SELECT pg_walfile_name(pg_current_wal_lsn())")
	if err == nil {
		err = primary.WriteWAL(ctx, 96)
	}
	if err != nil {
		return err
	}
	return harness.Until(ctx, 3*time.Minute, func() error {
		waiting, err := primary.SQL(ctx, "SELECT name FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready'")
		if err == nil && strings.Contains(waiting, first) {
			err = fmt.Errorf("these still wait for the store:\n%s", waiting)
		}
		return err
	})
}

// awaitBackup returns when there is no alarm, and a backup of the primary's timeline that is newer than a time.
func awaitBackup(ctx context.Context, site *data.Site, after time.Time) error {
	return harness.Until(ctx, 3*time.Minute, func() error {
		status, err := site.Status(ctx)
		switch backups := status.GetDatabase().GetBackups(); {
		case err != nil:
			return err
		case status.GetBackupAlarm() != "":
			return errors.New(status.GetBackupAlarm())
		case backups.GetTimeline() < status.With(databasepb.Role_ROLE_PRIMARY).GetTimeline() || backups.GetStatus().GetBackedUpAt().AsTime().Before(after):
			return errors.New("there is no new backup")
		}
		return nil
	})
}
