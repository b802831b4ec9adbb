package problems_test

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/actorpb"
	"waypoint/api/backuppb"
	"waypoint/api/bucketpb"
	"waypoint/api/clusterpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/databasepb"
	"waypoint/api/deploymentpb"
	"waypoint/api/gitpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/lockpb"
	"waypoint/api/machinepb"
	"waypoint/api/nodepb"
	"waypoint/api/notifypb"
	"waypoint/api/outdatedpb"
	"waypoint/api/previewpb"
	"waypoint/api/projectpb"
	"waypoint/api/recipepb"
	"waypoint/api/runnerpb"
	"waypoint/api/schedulepb"
	"waypoint/api/volumepb"
	"waypoint/rpc/diagnosis/problems"
	"waypoint/test/must"
)

// example raises a problem of one kind.
type example struct {
	key   string // is spelled out, because alerts that an earlier release has stored must keep matching
	says  string
	raise func(w *world)
}

// examples has a row for each kind.
func examples() map[problems.Kind]example {
	all := machineExamples()
	maps.Copy(all, expiryExamples())
	maps.Copy(all, incidentExamples())
	maps.Copy(all, projectExamples())
	maps.Copy(all, dataExamples())
	maps.Copy(all, bucketExamples())
	return all
}

func machineExamples() map[problems.Kind]example {
	return map[problems.Kind]example{
		problems.MachineOff: {"machine/c/", "Machine c has been off", func(w *world) {
			w.servers[2].Gossip = "dead"
			w.cutRunner("c")
		}},
		problems.MachineImpaired: {"machine/c/", "Docker does not run on c", func(w *world) {
			w.machine("c", func(m *machinepb.Machine) {
				m.Impairment = &machinepb.Impairment{Cause: machinepb.Impairment_CAUSE_DOCKER_STOPPED, Since: in(0)}
			})
		}},
		problems.MachineDrained: {"server/drained/c/", "Machine c has been drained", func(w *world) {
			w.machine("c", func(m *machinepb.Machine) {
				m.Drain = &machinepb.Drain{Phase: machinepb.Drain_PHASE_DRAINED, Reason: machinepb.Drain_REASON_MANUAL, PhaseAt: in(0)}
			})
		}},
		problems.MixedCPUs: {"server/cpus/", "amd64 on a, c; arm64 on b", func(w *world) {
			for name, arch := range map[string]string{"a": "amd64", "b": "arm64", "c": "amd64"} {
				w.machine(name, func(m *machinepb.Machine) { m.Facts.Arch = arch })
			}
		}},
		problems.MachineUnhealthy: {"server/machine/b/", "its machine service has not reported", func(w *world) {
			w.machine("b", func(m *machinepb.Machine) { m.ReportedAt = in(-time.Hour) })
		}},
		problems.SecurityUpdates: {"server/updates/b/", "Machine b lacks 2 security updates", func(w *world) {
			w.machine("b", func(m *machinepb.Machine) {
				m.Facts.Packages = &machinepb.Packages{CheckedAt: in(0), SecurityUpdates: 2, SecurityNames: []string{"libc6", "runc"}}
			})
		}},
		problems.PatchFailed: {"server/patch/", "Patching has stopped at machine b", func(w *world) {
			put(w, &machinepb.PatchRound{Failure: &machinepb.PatchFailure{Machine: "b", Reason: "Docker does not start"}})
		}},
		problems.PatchIncomplete: {"server/patch-window/", "has not patched all machines", func(w *world) {
			put(w, &machinepb.PatchRound{Stage: machinepb.PatchRound_STAGE_ENDED, WindowEnd: in(0), Error: "the window has closed"})
		}},
		problems.PatchingOff: {"server/no-patch-window/", "The machines are not patched", func(w *world) {
			w.machine("b", func(m *machinepb.Machine) { m.Facts.Packages = &machinepb.Packages{} })
			node := proto.CloneOf(w.Store.Read().Nodes()[0])
			node.JoinedAt = in(-2 * day)
			put(w, node)
		}},
		problems.ReleaseAvailable: {"server/release/", "Waypoint 99.0.0 is available", func(w *world) {
			settings := proto.CloneOf(w.Store.Read().MachineSettings())
			settings.ReleaseCheck = &machinepb.ReleaseCheck{Release: "99.0.0", Url: "https://example.com/v99", InstallerSha256: "ab"}
			put(w, settings)
		}},
		problems.UpgradeOnProbation: {"server/probation/", "is on probation", func(w *world) { w.beginProbation(2*day, nil) }},
		problems.SystemOutdated: {"server/system/b/", "past its end of life", func(w *world) {
			w.machine("b", func(m *machinepb.Machine) { m.Facts.System = "Debian GNU/Linux -3" }) // The test's clock is in 2000.
		}},
		problems.ClockUnconfirmed: {"server/clocks/", "45d ahead of the cluster's time", func(w *world) {
			w.vitals["id-b"].Vitals.ClocksAhead = int64(45 * day)
		}},
		problems.ClockDiffers: {"server/clock/id-b/", "behind the cluster's time", func(w *world) {
			w.vitals["id-b"].Vitals.ClockOffset = -int64(time.Hour)
		}},
		problems.ReserveMissing: {"server/reserve/b/", "Machine b keeps no reserve", func(w *world) {
			w.machine("b", func(m *machinepb.Machine) { m.Facts.Limits = &machinepb.Limits{NeedsReboot: true} })
		}},
		problems.FailoverMemory: {"server/capacity/", "would not fit in memory without b", func(w *world) {
			for name, used := range map[string]uint64{"a": 0, "b": 3 << 30, "c": 0} {
				w.machine(name, func(m *machinepb.Machine) {
					m.Facts.MemoryBytes, m.Facts.MemoryAvailableBytes, m.MovableMemoryBytes = 4<<30, 1<<30, used

					// These machines report only once, and the notification waits for longer than a report counts.
					m.ReportedAt = timestamppb.New(time.Now().Add(2 * problems.SlowGrace))
				})
			}
		}},
		problems.NetworkImpaired: {"server/network/b/", "its firewall must allow", func(w *world) {
			w.machine("a", func(m *machinepb.Machine) { m.Facts.BlockedNodes = []string{"b"} })
		}},
		problems.StoreUnhealthy: {"disk/store/b/", "the volume storage on b is nearly full", func(w *world) { w.fillStore("b") }},
		problems.RunnerLost:     {"runner/b/", "The runner on b is lost", func(w *world) { w.cutRunner("b") }},
		problems.ServerLost:     {"server/id-b/", "Server b is lost", func(w *world) { w.servers[1].Gossip = "dead" }},
		problems.ServerDrained: {"server/id-b/drained/", "Server b is drained", func(w *world) {
			w.servers[1].Node.DrainedAt = in(0)
		}},
		problems.ServerBehind: {"server/behind/id-b/", "lacks 7 of the leader's log entries", func(w *world) {
			w.servers[1].Health = &clusterpb.Health{FromLeader: true, Responds: true, Behind: true, Lag: 7}
		}},
		problems.GossipLost: {"server/gossip/id-b/", "Gossip does not reach server b", func(w *world) {
			w.servers[1].Gossip = "dead"
			w.servers[1].Health = &clusterpb.Health{FromLeader: true, Responds: true, GossipLost: true}
		}},
		problems.QuorumAtRisk: {"quorum/cluster/", "add a third", func(w *world) { w.servers[2].Suffrage = "nonvoter" }},
		problems.DNSProviderFails: {"server/dns-provider/fails/", "b cannot update the DNS provider", func(w *world) {
			put(w, w.servers[1].GetNode())
			w.vitals["id-b"].DnsProvider = &nodepb.DNSProviderStatus{Error: "403 Forbidden"}
		}},
		problems.DNSProviderDiffers: {"server/dns-provider/differs/", "different settings", func(w *world) {
			put(w, &clusterpb.Node{Id: "id-b", Name: "b", DnsProvider: &clusterpb.DNSProvider{Name: "cloudflare"}})
		}},
		problems.ArchivesLate: {"backup/archives/id-b/", "archives of server b are late", func(w *world) {
			w.vitals["id-b"].Archives = &clusterpb.ArchiveStatus{Every: durationpb.New(time.Hour), Error: "no space"}
		}},
		problems.FilesGrowing: {"disk/files/b/files-growing/shop/web/default//", "paused in about 3h", func(w *world) {
			w.grow(machinepb.Incident_ACTION_WARNED, &machinepb.Growth{PauseAt: in(3*time.Hour + 30*time.Minute)})
		}},
		problems.PausedForDisk: {"disk/files/b/paused-for-disk/shop/web/default/logs/", "volume logs has", func(w *world) {
			w.grow(machinepb.Incident_ACTION_PAUSED, &machinepb.Growth{Volume: "logs"})
		}},
		problems.LogsDeleted: {"disk/logs/id-b/", "Server b has deleted log lines", func(w *world) {
			w.vitals["id-b"].Logs = &clusterpb.LogStatus{History: &clusterpb.LogHistoryStatus{ShortenedAt: in(0)}}
		}},
		problems.DiskFull: {"disk/server/id-b//data//", "/data is 98% full", func(w *world) {
			w.vitals["id-b"].Vitals.Disks = []*runnerpb.Disk{{Path: "/data", Used: 98, Free: 2}}
		}},
	}
}

func expiryExamples() map[problems.Kind]example {
	return map[problems.Kind]example{
		problems.CertificateExpiring: {"expiry/certificate/shop.test/", "shop.test has expired", func(w *world) {
			w.expireCertificate("shop.test")
		}},
		problems.CertificateMissing: {"expiry/order/shop.test/", "No certificate was issued", func(w *world) {
			settings := &hostnamepb.Settings{AcmeDirectory: proto.String("https://acme.test/")}
			w.Do(&commandpb.Command_UrlSettingsSet{UrlSettingsSet: &commandpb.URLSettingsSet{Settings: settings}})
			put(w, &hostnamepb.Certificate{Name: "shop.test", Ordered: true, Failures: 1})
		}},
		problems.CertificatePostponed: {"app/shop/web/default/postponed/shop.test/", "shop.test has no HTTPS yet", func(w *world) {
			put(w, &hostnamepb.Settings{AcmeDirectory: new("https://acme.test/")})
			put(w, &hostnamepb.Certificate{Name: "shop.test", Ordered: true, Error: "its certificate is postponed"})
		}},
		problems.DomainMisdirected: {"app/shop/web/default/dns/shop.test/", "shop.test does not point", func(w *world) {
			found := &hostnamepb.DNSCheck{Host: "shop.test", State: hostnamepb.DNSState_DNS_STATE_MISSING, Detail: "it has no address"}
			put(w, &hostnamepb.Hostname{Name: "shop.test", App: shop("web"), Dns: found})
		}},
		problems.ServerCertificateExpiring: {"expiry/server/id-b/ca/", "authority of server b expires", func(w *world) {
			w.vitals["id-b"].Vitals.Certificates = map[string]*nodepb.Validity{"ca": {NotBefore: in(-900 * day), NotAfter: in(day)}}
		}},
		problems.TokenExpiring: {"expiry/token/ci/", "The token of user ci expires", (*world).expiringToken},
		problems.TargetExpiring: {"expiry/target/team/", "Notifications to shop/team end", func(w *world) {
			w.expiringToken()
			put(w, &notifypb.Target{
				Id: "team", Name: "team", Project: "shop", Restricted: true,
				Outbox: &notifypb.Outbox{}, Status: &notifypb.Status{}, Actor: &actorpb.Actor{TokenId: "ci"},
			})
		}},
	}
}

func projectExamples() map[problems.Kind]example {
	return map[problems.Kind]example{
		problems.ProjectUnconfined: {"runner/unconfined/shop/", "of project shop are not confined", func(w *world) {
			w.project(func(p *projectpb.Project) { p.Previews = &previewpb.Settings{} })
		}},
		problems.JobFailed: {"deployment/job/shop/web/default/", "the build broke", func(w *world) {
			w.job("1", jobpb.Operation_OPERATION_UP, "web", jobpb.State_STATE_FAILED)
		}},
		problems.ImagesOutdated: {"deployment/outdated/shop/default/", "web runs an old build of wiki:1", func(w *world) {
			put(w, &recipepb.Recipe{Id: "web", App: shop("web"), Origin: &deploymentpb.Origin{Name: "wiki:1", Digest: "old"}})
			found := &outdatedpb.Finding{Tag: "wiki:1", Digest: "old", NewestDigest: "new"}
			images := []*outdatedpb.Image{{Name: "web", Finding: found, OutdatedSince: in(-30 * day)}}
			w.project(func(p *projectpb.Project) {
				p.ImageRecords = []*outdatedpb.Workspace{{Project: "shop", Workspace: "default", Images: images}}
			})
		}},
		problems.RepositoryUnreadable: {"deployment/repository/shop/", "wrong password", func(w *world) {
			w.project(func(p *projectpb.Project) { p.Source = &gitpb.Source{Problem: "wrong password"} })
		}},
		problems.PostsFailing: {"deployment/comments/shop/", "does not get comments", func(w *world) {
			put(w, &notifypb.HostOutbox{Project: "shop", Comments: &notifypb.Status{FailingSince: in(0)}})
		}},
		problems.ScheduleFailed: {"schedule/shop/web/default/report/", "run 1 failed", func(w *world) {
			spec := &deploymentpb.ScheduleSpec{Name: "report"}
			put(w, &schedulepb.Schedule{App: shop("web"), Spec: spec})
			put(w, &schedulepb.Run{Id: "1", App: shop("web"), Name: "report", Sequence: 1, State: schedulepb.State_STATE_FAILED})
		}},
		problems.DataOutsideVolumes: {"app/shop/web/default/ephemeral/1/", "2 files in /app/data, such as a.png", func(w *world) {
			data := &deploymentpb.EphemeralData{DeploymentId: "web", Path: "/app/data", Files: 2, Example: "/app/data/a.png"}
			w.vitals["id-a"].Vitals.Runners = []*runnerpb.Disks{{Host: "a", Ephemeral: []*deploymentpb.EphemeralData{data}}}
		}},
		problems.AppDown:     {"app/shop/web/default/down/", "shop/web is down", func(w *world) { w.exit("web1", "web2") }},
		problems.AppDegraded: {"app/shop/web/default/degraded/", "lacks an instance", func(w *world) { w.exit("web1") }},
		problems.AppRestarting: {"app/shop/web/default/restarts/", "restarts again and again", func(w *world) {
			w.exit("old1", "old2", "old3", "old4")
		}},
		problems.NameLost: {"app/shop/web/default/name/", "Docker has lost the name of shop/web", func(w *world) {
			edit(w, w.Store.Read().Instance("web1"), func(i *deploymentpb.Instance) { i.LostNames = []string{"gone", "web"} })
		}},
		problems.SiteFailing:   {siteKey, "shop/web fails its visitors", (*world).failVisitors},
		problems.AppOverloaded: {"app/shop/web/default/overload/", `paths: "/tags/*" (98%); user agents: "Bot\n" (98%)`, (*world).overload},
		problems.WorkspaceHeld: {"app/shop//default/held/", "shop is paused for an update", func(w *world) { w.hold(0) }},
		problems.AppInMaintenance: {"app/shop/web/default/maintenance/", "shop/web is in maintenance", func(w *world) {
			put(w, &hostnamepb.Site{App: shop("web"), Maintenance: &hostnamepb.Maintenance{Since: in(0)}})
		}},
		problems.AppWithoutURL: {"app/shop/web/default/url/", "the cluster has no domain", func(w *world) { w.noDomain = true }},
		problems.PortUnpublished: {"app/shop/web/default/port/2377/tcp/", "publish another port", func(w *world) {
			edit(w, w.Store.Read().Deployment("web"), func(d *deploymentpb.Deployment) {
				d.Ports = []*deploymentpb.PortSpec{{Protocol: "tcp", Published: 2377, Target: 80}}
			})
		}},
	}
}

// addDatabase records a database whose two members are down.
func (w *world) addDatabase() {
	placement := &databasepb.Placement{Members: []*databasepb.Member{{Name: "db-1", Host: "a"}, {Name: "db-2", Host: "b"}}}
	spec := &databasepb.Spec{Engine: "postgres", Placement: placement, Disposable: true}
	put(w, &databasepb.Database{Id: "db", App: shop("db"), State: databasepb.State_STATE_READY, Spec: spec})
}

func bucketExamples() map[problems.Kind]example {
	needBackups := func(w *world) { w.project(func(p *projectpb.Project) { p.LeftOutVolumes = nil }) }
	setUp := func(w *world, manifests *backuppb.Status) {
		needBackups(w)
		put(w, &bucketpb.Settings{Folder: "f", Store: &backuppb.Store{Bucket: "b"}, CreatedAt: in(-day), Manifests: manifests})
	}
	return map[problems.Kind]example{
		problems.NoOutsideBackup: {"backup/outside/", "Data has no backup outside the cluster", needBackups},
		problems.ManifestFailing: {"backup/manifest/", "the quota is used up", func(w *world) {
			setUp(w, &backuppb.Status{BackupFailure: &backuppb.Failure{At: in(0), Error: "the quota is used up"}})
		}},
		problems.SecondCluster: {"backup/second-cluster/", "switch these machines off", func(w *world) {
			put(w, &bucketpb.Settings{Folder: "f", CreatedAt: in(0), Successor: &bucketpb.Successor{Folder: "g", RestoredAt: in(0)}})
		}},
		problems.BackupsDeletable: {"backup/key/", "can delete old versions", func(w *world) {
			put(w, &bucketpb.Settings{Folder: "f", CreatedAt: in(0), KeyDeletesVersions: true})
		}},
		problems.BackupsInDoubt: {"backup/audit/", "may not do that", func(w *world) {
			audit := &bucketpb.Audit{CheckedAt: in(-3 * day), Failure: &backuppb.Failure{At: in(0), Error: "the key may not do that"}}
			put(w, &bucketpb.Settings{Folder: "f", CreatedAt: in(0), Audit: audit})
		}},
		problems.SiteBackupFailing: {"backup/workspace/shop/default/", "(due every 1h)", func(w *world) {
			setUp(w, &backuppb.Status{BackedUpAt: in(0)})
		}},
	}
}

func dataExamples() map[problems.Kind]example {
	damage := &copiespb.Damage{Files: []string{"scan.pdf"}}
	return map[problems.Kind]example{
		problems.DatabaseDown: {"database/shop/db/default/down/", "Database db of shop is down", (*world).addDatabase},
		problems.DatabaseDegraded: {"database/shop/db/default/degraded/", "lacks a member", func(w *world) {
			w.addDatabase()
			put(w, &deploymentpb.Instance{
				Id: "db-1", App: shop("db"), DeploymentId: "db", Host: "db-1", State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED,
			})
			for key, value := range map[string]string{"db/leader": "db-1", "db/members/db-1": `{"state": "running", "role": "primary"}`} {
				put(w, &lockpb.Key{Namespace: "db", Key: []byte(key), Value: []byte(value)})
			}
		}},
		problems.BackupsFailing: {"backup/volume/shop/default/data/", "no backup for", func(w *world) {
			schedule := &volumepb.Schedule{Volume: "data", Every: durationpb.New(time.Hour), Store: &backuppb.Store{Bucket: "b"}}
			backups := &volumepb.Backups{App: shop("web"), Schedule: schedule, Status: &backuppb.Status{BackedUpAt: in(-day)}}
			w.project(func(p *projectpb.Project) { p.Backups = append(p.Backups, backups) })
		}},
		problems.VolumeMissing: {"volume/missing/shop/default/data/", "waypoint up -volumes-here", func(w *world) {
			w.project(func(p *projectpb.Project) { p.Volumes[0].MissingSince = in(0) })
		}},
		problems.VolumeStopped: {"volume/stopped/data/", "has no primary machine", func(w *world) {
			w.machine("a", func(m *machinepb.Machine) { m.DownSince, m.Lost = in(-time.Minute), true })
			w.volume("data", func(v *copiespb.Volume) { v.Confirmers = nil })
		}},
		problems.VolumeAlone: {"volume/alone/data/", "is on one machine only", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) { v.Confirmers = nil })
		}},
		problems.VolumeBehind: {"volume/behind/data/", "has a copy that is behind", func(w *world) { w.lag("data", "b", "") }},
		problems.VolumeDamaged: {"volume/damaged/data/", "has damaged files", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) { v.Holder("b").Holding.Integrity = &copiespb.Integrity{Damage: damage} })
		}},
		problems.VolumeRebuilt: {"volume/rebuilt/data/", "had a bad copy", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) { v.Holder("b").Holding.Integrity = &copiespb.Integrity{Repaired: damage} })
		}},
		problems.VolumeFull: {"volume/full/data/", "has reached its size of 1 GiB, so the writes of app web fail", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) {
				v.Options.SizeBytes = 1 << 30
				v.Holder("a").Holding.Shortage = &copiespb.Shortage{Stage: copiespb.Shortage_STAGE_SMALL_FILES}
			})
		}},
		problems.VolumeFilling: {"volume/filling/data/", "in about 5h reaches the reserve", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) {
				v.Holder("a").Holding.Shortage = &copiespb.Shortage{OfStore: true, FullAt: in(5 * time.Hour)}
			})
		}},
		problems.BackupsDeleted: {"backup/deleted/shop/default/", "Older backups of shop were deleted", func(w *world) {
			w.evict("data", 0)
		}},
		problems.VolumeAside: {"volume/aside/data/", "b keeps its former files in /old", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) {
				v.Handover = &copiespb.Handover{Reason: copiespb.Handover_REASON_FORCED}
				v.Holder("b").Holding.Asides = []*copiespb.Aside{{Path: "/old", KeptUntil: in(day)}}
			})
		}},
		problems.VolumeTakenOver: {"volume/takeover/data/", "was taken over by a", func(w *world) {
			w.volume("data", func(v *copiespb.Volume) {
				v.Handover = &copiespb.Handover{Reason: copiespb.Handover_REASON_TAKEOVER, From: "b"}
			})
		}},
	}
}

func TestEachKindHasAnExample(t *testing.T) {
	files, err := filepath.Glob("../../rpc/diagnosis/problems/*.go")
	must.NoError(t, err)
	var declared []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		must.NoError(t, err)
		for _, match := range regexp.MustCompile(`(\w+) +Kind += `).FindAllSubmatch(source, -1) {
			declared = append(declared, string(match[1]))
		}
		if regexp.MustCompile(`\.Kind = "|\t[Kk]ind: +"`).Match(source) {
			t.Errorf("%s has a kind that is no constant", file)
		}
	}
	if len(declared) != len(examples()) {
		t.Errorf("there are %d examples for these %d kinds: %v", len(examples()), len(declared), declared)
	}
}

func TestEachKindIsInTheStatusAndOnTheStartPage(t *testing.T) {
	w := newWorld(t)
	admin := w.login(w.User)
	admin.sees(nil)
	healthy := admin.status() + admin.startPage()
	for kind, x := range examples() {
		t.Run(string(kind), func(t *testing.T) {
			w := newWorld(t)
			x.raise(w)
			admin := w.login(w.User)
			found := admin.ask(nil).GetProblems()
			isIt := func(p *deploymentpb.Problem) bool {
				return p.GetKind() == string(kind) && p.GetKey() == x.key && p.GetCause() == "" && p.GetSubject() != nil
			}
			if !slices.ContainsFunc(found, isIt) {
				t.Fatalf("the problems are %v", found)
			}
			for _, text := range []string{admin.status(), admin.startPage()} {
				if !strings.Contains(text, x.says) || strings.Contains(text, "all right") || strings.Contains(healthy, x.says) {
					t.Errorf("%q is no news in:\n%s", x.says, text)
				}
			}
		})
	}
}

func TestEachKindIsInANotification(t *testing.T) {
	for kind, x := range examples() {
		t.Run(string(kind), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				x.raise(w)
				isIt := func(e *notifypb.Event) bool {
					canBeChosen := slices.Contains(notifypb.Types(), e.GetType())
					return e.GetKey() == x.key && canBeChosen && strings.Contains(e.GetTitle()+e.GetDetail(), x.says)
				}
				messages := w.listen()
				timeout := time.After(time.Hour)
				var heard []*notifypb.Event
				for !slices.ContainsFunc(heard, isIt) {
					select {
					case m := <-messages:
						heard = append(heard, m.GetEvents()...)
					case <-timeout:
						t.Fatalf("the events are %v", heard)
					}
				}
			})
		})
	}
}
