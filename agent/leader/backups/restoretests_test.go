package backups

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/apppb"
	"waypoint/api/backuppb"
	"waypoint/api/commandpb"
	"waypoint/api/configpb"
	"waypoint/api/deploymentpb"
	"waypoint/api/jobpb"
	"waypoint/api/machinepb"
	"waypoint/api/projectpb"
	"waypoint/api/workspacepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

// withManifest is like withBucket, for a shop with a machine and a backup that can be restored. The backup has no data.
func withManifest(t *testing.T, test func(s shop)) {
	withBucket(t, func(s shop) {
		fence := s.begins(0)
		must.NoError(s, s.saves(fence, "one", "two"))
		c := proto.CloneOf(s.Store.Read().Checkpoint(fence.JobId))
		c.Volumes = nil
		rpctest.Put(s.Fixture, c)
		bucket := proto.CloneOf(s.Store.Read().Bucket())
		bucket.ManifestCheckpoints = []string{fence.JobId}
		rpctest.Put(s.Fixture, bucket)
		s.reports(func(*machinepb.Facts) {})
		test(s)
	})
}

// reports gives the machine good facts, with a change.
func (s shop) reports(change func(*machinepb.Facts)) {
	facts := &machinepb.Facts{Confines: true, KeepsOffline: true, MemoryAvailableBytes: 1 << 30, DiskFreeBytes: 9 << 30}
	change(facts)
	rpctest.Put(s.Fixture, &machinepb.Machine{Name: "a", TokenId: "machine", Facts: facts})
}

// stepAfter checks that the next step of the tests is due after exactly this time, takes it, and returns its job.
func (s shop) stepAfter(d time.Duration) *jobpb.Job {
	s.Helper()
	<-time.After(d)
	early, _ := nextOfTests(s.Store.Read(), time.Now().Add(-time.Second))
	kind, _ := nextOfTests(s.Store.Read(), time.Now())
	if kind == nil || (d > 0 && early != nil) {
		s.Fatalf("after %s, %v is due, and before that %v", d, kind, early)
	}
	id := s.Lead(kind).GetIds()[0]
	return s.Store.Read().Job(id)
}

func (s shop) start(job *jobpb.Job) *deploymentpb.Fence {
	assign := &commandpb.JobAssign{Id: job.GetId(), RunnerId: "a0.4.0", Credential: &jobpb.Credential{SecretHash: []byte("x")}}
	s.Lead(&commandpb.Command_JobAssign{JobAssign: assign})
	return &deploymentpb.Fence{JobId: job.GetId(), Attempt: 1}
}

// runs lets a job apply commands and end. Without commands, it fails.
func (s shop) runs(job *jobpb.Job, commands ...commandpb.Kind) {
	s.Helper()
	end := &commandpb.JobFinish{Fence: s.start(job), State: jobpb.State_STATE_FAILED, Error: "web is not ready"}
	for _, kind := range commands {
		must.NoError(s, s.asJob(end.Fence, kind))
		end.State, end.Error = jobpb.State_STATE_SUCCEEDED, ""
	}
	s.Do(&commandpb.Command_JobFinish{JobFinish: end})
}

func advance(phase projectpb.Restore_Phase) commandpb.Kind {
	request := &workspacepb.AdvanceRequest{Phase: phase}
	return &commandpb.Command_RestoreAdvance{RestoreAdvance: &commandpb.RestoreAdvance{Request: request}}
}

func TestEachRestoreTestIsRecordedAndRemoved(t *testing.T) {
	withManifest(t, func(s shop) {
		forget := &commandpb.Command_WorkspaceForget{WorkspaceForget: &commandpb.WorkspaceForget{}}
		check := func(passed bool, failure string) {
			s.Helper()
			status := s.Store.Read().WorkspaceBackup("shop", "default").Status
			got, _, _ := strings.Cut(status.GetTestFailure().GetError(), " (see")
			if (status.GetTestedAt() != nil) != passed || got != failure || s.Store.Read().HasOffline() {
				s.Fatalf("the status is %v, with the fork %v", status, s.Store.Read().TestFork())
			}
		}
		failed := s.stepAfter(time.Hour)
		s.runs(failed)
		s.runs(s.stepAfter(0))
		s.runs(s.stepAfter(removalRetry), forget)
		check(false, "web is not ready")
		if s.Store.Read().Job(failed.GetId()) == nil {
			s.Error("the output of the failed test is gone")
		}

		s.runs(s.stepAfter(maxTestRetry-removalRetry), advance(projectpb.Restore_PHASE_DEPLOYING), advance(projectpb.Restore_PHASE_DONE))
		s.runs(s.stepAfter(0), forget)
		check(true, "")

		s.stepAfter(7*24*time.Hour - testLead)
		s.stepAfter(testStartLimit)
		s.runs(s.stepAfter(0), forget)
		check(true, "canceled before it started")
	})
}

func TestARestoreTestDoesNotWaitForALostMachine(t *testing.T) {
	withManifest(t, func(s shop) {
		s.Machine("z", "192.0.2.99")
		s.Report("z", &machinepb.Facts{BootId: "boot1"}) // It could not even start nft any more.
		lost := map[string]*commandpb.MachineHealth_Condition{"z": {Silent: true, Lost: true}}
		s.Lead(&commandpb.Command_MachineHealth{MachineHealth: &commandpb.MachineHealth{Conditions: lost}})
		s.reports(func(*machinepb.Facts) {})

		job := s.stepAfter(time.Hour)
		if tx := s.Store.Read(); !job.GetSpec().TestsRestore() || tx.AwaitsOfflineRules(tx.Runner("a0.4.0"), job.GetSpec()) {
			s.Errorf("the job is %v, want a restore test that waits for no firewall", job)
		}

		s.start(job)
		if tx := s.Store.Read(); tx.OfflineStartObstacle(tx.Runner("a0.4.0")) != "" {
			s.Errorf("the test cannot start its apps: %s", tx.OfflineStartObstacle(tx.Runner("a0.4.0")))
		}

		// The swarm may still give that machine a container, as soon as its Docker is back.
		if got := s.Store.Read().LeakyHosts("shop", job.GetSpec().GetWorkspace()); !slices.Equal(got, []string{"z"}) {
			s.Errorf("the test avoids the machines %q, want z", got)
		}
		if got := s.Store.Read().LeakyHosts("shop", "default"); got != nil {
			s.Errorf("production avoids the machines %q, want none", got)
		}
	})
}

func TestRestoreTestNeedsRoomAndRules(t *testing.T) {
	withManifest(t, func(s shop) {
		<-time.After(time.Hour)
		for want, change := range map[string]func(*machinepb.Facts){
			"firewall rules": func(f *machinepb.Facts) { f.Confines = false },
			"free memory":    func(f *machinepb.Facts) { f.MemoryAvailableBytes = 300 << 20 },
			"free disk":      func(f *machinepb.Facts) { f.DiskFreeBytes = 1 << 30 },
		} {
			s.reports(change)
			tx := s.Store.Read()
			kind, _ := nextOfTests(tx, time.Now())
			if why := tx.DueTestObstacle(tx.WorkspaceBackup("shop", "default"), time.Now()); kind != nil || !strings.Contains(why, want) {
				s.Errorf("without %s, %v is due, and the obstacle is %q", want, kind, why)
			}
		}
		s.reports(func(f *machinepb.Facts) { f.KeepsOffline = false })
		job := s.stepAfter(0)
		if tx := s.Store.Read(); !tx.AwaitsOfflineRules(tx.Runner("a0.4.0"), job.GetSpec()) {
			s.Error("the job does not wait for the firewall")
		}
		fence := s.start(job)
		must.NoError(s, s.asJob(fence, advance(projectpb.Restore_PHASE_DEPLOYING)))
		deploy := func(plugin string) error {
			app := &apppb.Ref{Project: "shop", App: "web", Workspace: job.GetSpec().GetWorkspace()}
			d := &deploymentpb.Deployment{Id: ids.New(), App: app, Plugin: plugin, Fence: fence}
			return s.asJob(fence, &commandpb.Command_DeploymentCreate{DeploymentCreate: &commandpb.DeploymentCreate{Deployment: d}})
		}
		rpctest.WantError(s, deploy("docker"), errs.Conflict, "a lacks the firewall rules")
		s.reports(func(*machinepb.Facts) {})
		rpctest.WantError(s, deploy("local"), errs.Conflict, "only apps in Docker")
		must.NoError(s, deploy("docker"))
	})
}

func TestRestoreTestLeavesOtherWorkspacesAlone(t *testing.T) {
	withManifest(t, func(s shop) {
		submit := func(spec *jobpb.Spec) error {
			kind := &commandpb.Command_JobSubmit{JobSubmit: &commandpb.JobSubmit{Id: ids.New(), Spec: spec}}
			_, err := s.Leader().Apply(s.Context(), &commandpb.Command{Kind: kind})
			return err
		}
		saved := s.Store.Read().Bucket().GetManifestCheckpoints()[0]
		taken := jobpb.NewRestoreTest("shop", saved)
		rpctest.Put(s.Fixture, &configpb.Variable{Scope: &configpb.Scope{Project: "shop", Workspace: taken.Workspace}, Name: "MINE"})
		rpctest.WantError(s, submit(taken), errs.Invalid, "new workspace")
		removal := &jobpb.Spec{Operation: jobpb.Operation_OPERATION_WORKSPACE_DESTROY, Project: "shop", Workspace: taken.Workspace}
		rpctest.WantError(s, submit(removal), errs.Conflict, "not that of a test")
		must.NoError(s, submit(jobpb.NewRestoreTest("shop", saved)))
		rpctest.WantError(s, submit(jobpb.NewRestoreTest("shop", saved)), errs.Conflict, "removed first")
	})
}

func TestRestoreTestThatKeepsFailingBecomesWeekly(t *testing.T) {
	b := &state.WorkspaceBackup{Status: &backuppb.Status{Since: timestamppb.Now()}}
	for _, hours := range []float64{12, 12, 24, 48, 96, 168, 168} {
		at := testDue(b)
		b.Status.TestFailure = &backuppb.Failure{At: timestamppb.New(at)}
		if pause := testDue(b).Sub(at); pause.Hours() != hours {
			t.Errorf("the pause is %s, want %v hours", pause, hours)
		}
	}
}

func TestRestoreTestThatIsOffNeitherRunsNorRaisesAnAlarm(t *testing.T) {
	withManifest(t, func(s shop) {
		turn := func(off bool) {
			set := &commandpb.RestoreTestSet{Project: "shop", Workspace: "default", Off: off}
			s.Do(&commandpb.Command_RestoreTestSet{RestoreTestSet: set})
		}
		begun := s.stepAfter(time.Hour)
		turn(true)
		s.runs(begun)
		s.runs(s.stepAfter(0), &commandpb.Command_WorkspaceForget{WorkspaceForget: &commandpb.WorkspaceForget{}})
		tx := s.Store.Read()
		later := time.Now().Add(30 * 24 * time.Hour)
		kind, _ := nextOfTests(tx, later)
		if alarm := tx.WorkspaceAlarm(tx.WorkspaceBackup("shop", "default"), later); kind != nil || alarm.TestLate || !alarm.BackupLate {
			s.Errorf("%v is due, and the alarm is %+v", kind, alarm)
		}
		turn(false)
		if job := s.stepAfter(0); !job.GetSpec().TestsRestore() {
			s.Errorf("the next job is %v", job)
		}
	})
}
