package maintenance

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/backuppb"
	"waypoint/api/databasepb"
	"waypoint/database"
)

func TestWhatIsDue(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(now.Add(-d)) }
	type (
		status  = databasepb.Status
		backups = databasepb.Backups
	)
	for name, c := range map[string]struct {
		change func(*status, *backups)
		check  bool
		want   string
	}{
		"nothing":      {func(*status, *backups) {}, false, ""},
		"a look":       {func(*status, *backups) {}, true, "p archiving"},
		"new":          {func(_ *status, b *backups) { b.Status, b.FullAt = &backuppb.Status{}, nil }, false, "p backup full"},
		"first test":   {func(_ *status, b *backups) { b.Status.TestedAt = nil }, false, "r test"},
		"the schedule": {func(_ *status, b *backups) { b.Status.BackedUpAt = ago(day) }, true, "p backup diff"},
		"a week": {func(_ *status, b *backups) {
			b.Status.BackedUpAt, b.FullAt, b.Status.TestedAt = ago(day), ago(7*day), ago(7*day)
		}, false, "p backup full, r test"},
		"a failover":       {func(s *status, _ *backups) { s.Members[0].Timeline = 2 }, false, "p backup diff"},
		"just failed":      {func(_ *status, b *backups) { b.Status.BackupFailure = &backuppb.Failure{At: ago(time.Second)} }, true, ""},
		"failed":           {func(_ *status, b *backups) { b.Status.BackupFailure = &backuppb.Failure{At: ago(time.Minute)} }, false, "p backup diff"},
		"test just failed": {func(_ *status, b *backups) { b.Status.TestFailure = &backuppb.Failure{At: ago(time.Minute)} }, false, ""},
		"test failed":      {func(_ *status, b *backups) { b.Status.TestFailure = &backuppb.Failure{At: ago(time.Hour)} }, false, "r test"},
		"asked after a failure": {func(_ *status, b *backups) {
			b.Requested, b.Status.BackupFailure = 1, &backuppb.Failure{At: ago(time.Second)}
		}, false, "p backup diff"},
		"asked, alone":  {func(s *status, b *backups) { b.TestsRequested, s.Members = 1, s.Members[:1] }, false, "p test"},
		"no primary":    {func(s *status, b *backups) { b.Requested, s.Members = 1, s.Members[1:] }, true, ""},
		"being created": {func(s *status, _ *backups) { s.Database.State = databasepb.State_STATE_CREATING }, true, ""},
	} {
		s := &status{
			Database: &databasepb.Database{
				State: databasepb.State_STATE_READY, Spec: &databasepb.Spec{BackupEvery: durationpb.New(day), BackupKeep: durationpb.New(14 * day)},
				Backups: &backups{Status: &backuppb.Status{BackedUpAt: ago(time.Hour), TestedAt: ago(day)}, FullAt: ago(day), Timeline: 1},
			},
			Members: []*databasepb.MemberStatus{
				{Role: databasepb.Role_ROLE_PRIMARY, InstanceId: "p", Timeline: 1},
				{Role: databasepb.Role_ROLE_SYNC_REPLICA, InstanceId: "s"}, {Role: databasepb.Role_ROLE_REPLICA, InstanceId: "r"},
			},
		}
		c.change(s, s.Database.Backups)
		var got []string
		for _, w := range due(s, nil, now, c.check) {
			got = append(got, strings.Join(append([]string{w.instance, w.action}, w.args...), " "))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestADrainedMemberHandsOverAndGetsNoTest(t *testing.T) {
	member := func(name string, role databasepb.Role) *databasepb.MemberStatus {
		return &databasepb.MemberStatus{Member: &databasepb.Member{Name: name}, Role: role, InstanceId: name}
	}
	status := &databasepb.Status{
		Database: &databasepb.Database{
			State: databasepb.State_STATE_READY, Spec: &databasepb.Spec{Engine: "postgres"},
			Backups: &databasepb.Backups{Requested: 1, TestsRequested: 1},
		},
		Members: []*databasepb.MemberStatus{
			member("p", databasepb.Role_ROLE_PRIMARY), member("s", databasepb.Role_ROLE_SYNC_REPLICA),
			member("r", databasepb.Role_ROLE_REPLICA),
		},
	}
	check := func(draining, want string) {
		t.Helper()
		var got []string
		for _, w := range due(status, strings.Fields(draining), time.Now(), false) {
			got = append(got, w.instance+" "+w.action)
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("with %s drained: got %q, want %q", draining, got, want)
		}
	}
	check("p", "p switchover")
	check("r", "p backup, s test")
	status.Members[2].LagBytes = 1 << 30
	check("p", "p backup, r test")
}

func TestABackupIsToldHowManyHoursToKeep(t *testing.T) {
	for _, c := range []struct {
		given     work
		retention time.Duration
		want      string
	}{
		{work{action: database.ActionBackup, args: []string{"full"}}, time.Minute, "full,,1"},
		{work{action: database.ActionBackup, args: []string{"diff", "path"}}, 48*time.Hour + time.Second, "diff,path,49"},
		{work{action: database.ActionTest}, time.Hour, ""},
	} {
		if got := strings.Join(c.given.keeping(c.retention).args, ","); got != c.want {
			t.Errorf("%s for %s has the arguments %q, want %q", c.given.action, c.retention, got, c.want)
		}
	}
}
