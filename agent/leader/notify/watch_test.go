package notify

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/authpb"
	"waypoint/api/backuppb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/api/runnerpb"
	"waypoint/api/schedulepb"
	"waypoint/api/volumepb"
	"waypoint/fsm/state"
	"waypoint/internal/ids"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

const soon = 3 * time.Minute

func TestEachFailedDeploymentIsToldAndTheNextSuccess(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.up("before there was a target")
		w.after(time.Second)
		w.addTarget("good")
		w.up("")
		w.hears(soon)
		w.up("build: exit code 2")
		w.says(w.hears(soon, "Deployment of shop/web failed")[0], "by the cluster: build: exit code 2", "v1 is released, with 1 of 1 instance ready", "waypoint job watch ")
		w.up("again")
		w.up("") // before the next scan
		w.up("")
		w.hears(soon, "Deployment of shop/web failed again", "Deployment of shop/web succeeded after a failure")
		w.hears(keepResolved + time.Minute)
		if left := w.Store.Read().Alerts(); len(left) > 0 {
			t.Errorf("%v are kept", left)
		}
	})
}

func TestAnAppThatIsDownIsToldOnce(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		w.instance("web", unready)
		w.hears(40 * time.Second)
		w.instance("web", ready)
		w.hears(soon)
		w.instance("web", unready)
		e := w.hears(soon, "shop/web is down")[0]
		if w.says(e, "status 503", "0 of 1", "instance list -all -project=shop -app=web"); strings.Contains(e.GetDetail(), "\n") {
			t.Errorf("the app has written a line: %q", e.GetDetail())
		}
		w.elect()
		w.hears(time.Hour)
		w.instance("web", ready)
		w.hears(soon, "shop/web is up again")
		w.instance("web", unready)
		w.says(w.hears(soon, "shop/web is down")[0], "keeps coming back")
		for range 20 {
			w.instance("web", ready)
			w.hears(soon)
			w.instance("web", unready)
			w.hears(soon)
		}
		w.Do(&commandpb.Command_DeploymentDestroy{DeploymentDestroy: &commandpb.DeploymentDestroy{Id: "web"}})
		w.hears(time.Hour, "No longer applies: shop/web is down")
	})
}

func TestRestartsAreToldUnlessTheyWereGranted(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		restart := func(i *deploymentpb.Instance) { i.ChildStarts++; i.LastExitCode = 137 }
		for starts := range uint32(4) {
			w.instance("web", func(i *deploymentpb.Instance) { i.RestartWanted = []byte("c") })
			w.Lead(&commandpb.Command_RestartGrant{RestartGrant: &commandpb.RestartGrant{
				DeploymentId: "web", Instances: []*commandpb.RestartGrant_Instance{{InstanceId: "web", Starts: starts + 1, Config: []byte("c")}},
			}})
			w.instance("web", restart)
			w.hears(time.Minute)
		}
		for range 3 {
			w.hears(time.Minute)
			w.instance("web", restart)
		}
		w.says(w.hears(soon, "shop/web restarts again and again")[0], "code 137", "waypoint logs")
		w.hears(restartWindow, "shop/web has stopped restarting")

		for _, id := range []string{"a", "b", "c"} { // the platform replaces them
			w.instance("web", func(i *deploymentpb.Instance) { i.Id, i.Generation = id, 1 })
			w.Do(&commandpb.Command_InstanceUpdate{InstanceUpdate: &commandpb.InstanceUpdate{
				Id: id, NodeId: w.NodeID, NodeBoot: w.BootID, Generation: 1, State: deploymentpb.InstanceState_INSTANCE_STATE_EXITED,
			}})
		}
		w.says(w.hears(soon, "shop/web restarts again and again")[0], "3 instances have ended")
	})
}

func TestServersAndRunnersAreLostAndBack(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		w.with(func() { w.lost = "n2" })
		w.says(w.hears(soon, "Server n2 is lost", "The cluster loses its quorum if one more server fails")[0], "2 of 3")
		w.with(func() { w.lost = "" })
		w.hears(soon, "Server n2 is back", "The cluster can lose a server again")

		token, _ := w.Token(authpb.TokenKind_TOKEN_KIND_RUNNER, "m1")
		attach := func(id string) {
			w.Do(&commandpb.Command_RunnerAttach{RunnerAttach: &commandpb.RunnerAttach{Runner: &runnerpb.Runner{Id: id, Host: "m1", TokenId: token.GetId(), NodeId: "n", Generation: 1}}})
		}
		attach("stopped")
		w.Do(&commandpb.Command_RunnerDetach{RunnerDetach: &commandpb.RunnerDetach{Id: "stopped", NodeId: "n", Generation: 1, Gone: true}})
		w.hears(soon)
		attach("killed")
		w.Do(&commandpb.Command_RunnerDetach{RunnerDetach: &commandpb.RunnerDetach{Id: "killed", NodeId: "n", Generation: 1}})
		w.hears(soon, "The runner on m1 is lost")
		w.Lead(&commandpb.Command_Prune{Prune: &commandpb.Prune{Max: 10, InstanceAge: durationpb.New(time.Second)}})
		w.hears(soon)
		attach("new")
		w.hears(soon, "The runner on m1 is back")
	})
}

func TestDisksAreToldWithHysteresis(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		fill := func(percent uint64) {
			disks := []*runnerpb.Disk{{Path: "/", Used: percent << 30, Free: (100 - percent) << 30}}
			w.with(func() {
				w.vitals = &nodepb.Vitals{Disks: disks, Runners: []*runnerpb.Disks{{Host: "m1", Disks: disks}}}
			})
		}
		fill(89)
		w.hears(soon)
		fill(93)
		w.says(w.hears(soon, "A disk of server n2 is nearly full", "A disk of machine m1 is nearly full")[0], "93% full, with 7 GiB free")
		fill(87)
		w.hears(soon)
		fill(50)
		w.hears(soon, "The disk of server n2 has room again", "The disk of machine m1 has room again")
	})
}

func TestWhatEndsInTwoWeeksIsTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		in := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(time.Now().Add(d)) }
		certificate := func(name string, age, left time.Duration) {
			w.Lead(&commandpb.Command_CertificatePut{CertificatePut: &commandpb.CertificatePut{Certificate: &hostnamepb.Certificate{
				Name: name, Names: []string{name}, Chain: []byte("c"), SealedKey: []byte("k"), Ordered: true, NotBefore: in(-age), NotAfter: in(left),
			}}})
		}
		for _, host := range []string{"example.com", "short.example.com", "put-off.example.com"} {
			rpctest.Put(w.Fixture, &hostnamepb.Hostname{Name: host, App: shop("web")})
		}
		certificate("removed.example.com", 89*day, day)
		certificate("example.com", 76*day, 14*day+soon)
		certificate("short.example.com", 3*day, 3*day)
		certificate("put-off.example.com", 4*day, day) // its renewal need not have begun
		w.TokenUntil(authpb.TokenKind_TOKEN_KIND_USER, "brief", time.Now().Add(10*time.Minute))
		w.hears(soon - time.Second)
		w.hears(soon, "The certificate for example.com expires on 2000-01-15")
		certificate("example.com", 0, 90*day)
		w.hears(soon, "The certificate for example.com was renewed")
		w.with(func() {
			w.vitals = &nodepb.Vitals{Certificates: map[string]*nodepb.Validity{"https": {NotBefore: in(-80 * day), NotAfter: in(10 * day)}}}
		})
		w.hears(soon, "The HTTPS certificate of server n2 expires on 2000-01-11")
	})
	simulate(t, func(w *world) {
		token, _ := w.TokenUntil(authpb.TokenKind_TOKEN_KIND_USER, "ci", time.Now().Add(30*day))
		w.Do(&commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: &authpb.Token{
			Id: ids.New(), Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "ann", CreatedBy: state.CreatedBySSO, ExpiresAt: token.GetExpiresAt(),
		}}})
		w.after(16*day - soon)
		w.addTarget("good")
		w.hears(soon - time.Second)
		w.hears(soon, "The token of user ci expires on 2000-01-31")
		w.Revoke(token.GetId())
		w.hears(soon)
	})
}

func TestATargetEndsWithItsDevelopersToken(t *testing.T) {
	simulate(t, func(w *world) {
		id := ids.New()
		w.Do(&commandpb.Command_TokenCreate{TokenCreate: &commandpb.TokenCreate{Token: &authpb.Token{
			Id: id, Kind: authpb.TokenKind_TOKEN_KIND_USER, Subject: "ann", Role: authpb.Role_ROLE_DEVELOPER, ExpiresAt: timestamppb.New(time.Now().Add(2 * soon)),
		}}})
		sealed, err := w.Keyring.Seal([]byte("https://good/"), state.TargetAAD("good"), "")
		must.NoError(t, err)
		_, err = w.Apply(t.Context(), &commandpb.Command{RequestId: ids.New(), TokenId: id, Kind: &commandpb.Command_NotifyAdd{NotifyAdd: &commandpb.NotifyAdd{
			Target: &notifypb.Target{Id: "good", Name: "chat", Project: "shop", SealedUrl: sealed},
		}}})
		must.NoError(t, err)
		w.hears(soon, "Notifications to shop/chat end on 2000-01-01")
		w.hears(2 * soon)
		if target := w.Store.Read().NotifyTarget("good"); !target.GetDisabled() {
			t.Errorf("the target is %v", target)
		}
	})
}

func TestManyTokensDoNotHideALostServer(t *testing.T) {
	simulate(t, func(w *world) {
		for range maxGroupAlerts + 1 {
			w.TokenUntil(authpb.TokenKind_TOKEN_KIND_USER, "noise", time.Now().Add(2*day))
		}
		w.after(day + time.Hour)
		w.addTarget("good")
		w.with(func() { w.lost = "n2" })
		w.after(20 * time.Second)
		w.hears(grace, "Server n2 is lost", "The cluster loses its quorum if one more server fails")
	})
}

func TestLateBackupsOfVolumesAndLateArchivesAreTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web")
		w.addTarget("good")
		hourly := durationpb.New(time.Hour)
		w.Do(&commandpb.Command_VolumeConfigure{VolumeConfigure: &commandpb.VolumeConfigure{App: shop("web"), Schedules: []*commandpb.VolumeSchedule{{
			Id: "b", SealedKey: []byte("k"), SealedPassword: []byte("p"), Schedule: &volumepb.Schedule{Volume: "web", Every: hourly, Store: &backuppb.Store{Bucket: "b"}},
		}}}})
		w.with(func() {
			w.archives = &clusterpb.ArchiveStatus{Every: hourly, CompletedAt: timestamppb.Now(), Error: "no space"}
		})
		w.hears(2*time.Hour, "Backups of volume web of shop need attention")
		w.says(w.hears(slowGrace+soon, "Snapshot archives of server n2 are late")[0], "no space")
	})
}

func TestSchedulesAndRepositoriesThatFailAreTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.serve("web", &deploymentpb.ScheduleSpec{Name: "report", Cron: "0 3 * * *", StartWithin: durationpb.New(time.Hour)})
		w.addTarget("good")
		run := func(result schedulepb.State) {
			id := ids.New()
			w.Do(&commandpb.Command_ScheduleStart{ScheduleStart: &commandpb.ScheduleStart{App: shop("web"), Name: "report", Id: id}})
			w.Do(&commandpb.Command_ScheduleClaim{ScheduleClaim: &commandpb.ScheduleClaim{Id: id, InstanceId: "web", SessionId: id}})
			w.Do(&commandpb.Command_ScheduleReport{ScheduleReport: &commandpb.ScheduleReport{Id: id, SessionId: id, State: result}})
		}
		run(schedulepb.State_STATE_FAILED)
		w.says(w.hears(soon, "Schedule report of shop/web failed")[0], "run 1 failed", "schedule history report")
		run(schedulepb.State_STATE_FAILED)
		w.hears(soon)
		run(schedulepb.State_STATE_SUCCEEDED)
		w.hears(soon, "Schedule report of shop/web works again")

		w.Do(&commandpb.Command_ProjectApply{ProjectApply: &commandpb.ProjectApply{Name: "shop", Source: &gitpb.Source{Url: "u"}}})
		w.Lead(&commandpb.Command_SourceReport{SourceReport: &commandpb.SourceReport{Report: &gitpb.Report{Project: "shop", Url: "u", Problem: "wrong password"}}})
		w.says(w.hears(slowGrace+soon, "The repository of shop cannot be read")[0], "wrong password")
	})
}

func TestADatabaseThatIsDownOrHasNoBackupIsTold(t *testing.T) {
	simulate(t, func(w *world) {
		w.addTarget("good")
		for range 2 { // it is created, and then ready
			w.Do(&commandpb.Command_DatabaseApply{DatabaseApply: &commandpb.DatabaseApply{
				Database: &databasepb.Database{
					Id: "db", App: shop("db"), Sealed: []byte("s"), State: databasepb.State_STATE_READY,
					Spec: &databasepb.Spec{Engine: "postgres", BackupEvery: durationpb.New(time.Hour), LeftOut: true},
				},
				EntrypointToken: &authpb.Token{Id: "e", SecretHash: make([]byte, 32)}, LockToken: &authpb.Token{Id: "l", SecretHash: make([]byte, 32)},
			}})
		}
		w.hears(soon, "Database db of shop is down")
		w.says(w.hears(2*time.Hour, "Backups of database db of shop need attention")[0], "the first backup has not succeeded within", "There is no backup", "database status")
	})
}
