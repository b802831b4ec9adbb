package history

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"waypoint/api/checkpointpb"
	"waypoint/api/copiespb"
	"waypoint/api/historypb"
	"waypoint/api/journalpb"
	"waypoint/api/projectpb"
	"waypoint/api/volumepb"
	"waypoint/errs"
	"waypoint/rpc/rpctest"
	"waypoint/test/must"
)

func TestFromWhereAVolumeComesBack(t *testing.T) {
	data := func(req *request) *request {
		req.Target = cmp.Or(req.GetTarget(), "data")
		return req
	}
	blockBackup := func(s shop, at string, want *timestamppb.Timestamp) {
		s.Helper()
		p := volumePlanner{s.planner(&request{})}
		if at != "" {
			p.until = clock(at).AsTime()
		}
		got, _ := p.blockBackup("data")
		s.want("the time of the block's backup", got, want)
	}
	lastChange := func(s shop, found *journalpb.Versions) *historypb.Plan {
		s.keep("KEPT", clock("08:00"), 0)
		w := s.load(true)
		w.lastVersion = func(string, string) (*journalpb.Versions, error) { return found, nil }
		plan, err := w.plan(&request{Target: "data:/a"})
		must.NoError(s, err)
		return plan
	}

	eachShop(t, map[string]func(shop){
		"a plain volume has no last state beyond its backups": func(s shop) {
			s.save("SAVED", clock("08:00"), nil)
			s.makeVolumePlain()
			s.loseVolume()
			p := volumePlanner{s.planner(&request{})}
			_, err := p.chooseForVolume("data")
			must.NoError(s, err)
			s.want("the last state is asked for", p.wantsLast, false)
		},
		"the files of a failed version come back only as a whole": func(s shop) {
			s.keep("KEPT", clock("08:00"), 0)
			s.addSnapshot(&copiespb.Snapshot{Id: "FAILED", Kind: copiespb.Snapshot_KIND_RESTORE, OfUpdate: true, CreatedAt: clock("09:00")})
			s.wants(data(&request{Id: "FAILED"}), "FAILED: DATA_ROLLBACK")
			s.refuses(&request{Id: "FAILED", Target: "data:/a"}, errs.NotFound, "no backup FAILED")
		},
		"the newest backup of a block is the default": func(s shop) {
			s.addBlock(nil)
			blockBackup(s, "", clock("11:00"))
			blockBackup(s, "11:30", clock("11:00"))
		},
		"the cluster's backups have taken the place of a removed block": func(s shop) {
			s.addBlock(func(b *volumepb.Backups) { b.Off = true })
			blockBackup(s, "", clock("11:00"))
			s.save("SAVED", clock("08:00"), func(c *checkpointpb.Checkpoint) {
				tx := s.Store.Read()
				c.Volumes[0].Repository.Store = tx.DefaultBackups(tx.Project("shop"), tx.Project("shop").Volume("default", "data")).Repository()
			})
			blockBackup(s, "", nil)
		},
		"only a time makes a block look for the backups of another cluster": func(s shop) {
			s.addBlock(func(b *volumepb.Backups) { b.Status, b.Contents = nil, nil })
			blockBackup(s, "09:00", timestamppb.New(time.Unix(0, 0)))
			blockBackup(s, "", nil)

			s.addBlock(func(b *volumepb.Backups) { b.Status, b.Contents, b.Off = nil, nil, true })
			blockBackup(s, "09:00", nil)
		},
		"a deleted path gets its last version, and no advice to take the deletion": func(s shop) {
			deleted := &journalpb.Version{At: clock("10:00"), Before: clock("09:59"), Kind: journalpb.PathChange_KIND_DELETED}
			plan := lastChange(s, &journalpb.Versions{Versions: []*journalpb.Version{deleted}})
			s.says(plan, "its last version comes back", true)
			s.says(plan, "add -at", false)
		},
		"a search that has ended early says how far it has looked": func(s shop) {
			s.says(lastChange(s, &journalpb.Versions{SearchedSince: clock("10:00")}), "has not changed since 2030-01-02 10:00:00", true)
		},
		"single files need a volume to go to": func(s shop) {
			s.save("SAVED", clock("08:00"), nil)
			s.loseVolume()
			s.refuses(&request{Target: "data:/a"}, errs.Conflict, "restore all of it")
		},
	})
}

func TestOnWhichMachineAVolumeComesBack(t *testing.T) {
	restoresOn := func(s shop, host, want string) *historypb.Plan {
		s.Helper()
		plan := s.mustPlan(&request{Target: "data", Host: host})
		s.want("the host", plan.GetJobs()[len(plan.GetJobs())-1].GetTarget().GetHost(), want)
		return plan
	}
	withBackup := func(run func(shop)) func(shop) {
		return func(s shop) {
			s.save("SAVED", clock("08:00"), nil)
			s.editProject(func(p *projectpb.Project) { p.Volumes[0].Host = "a" })
			run(s)
		}
	}
	withoutStores := func(s shop, names ...string) {
		for _, name := range names {
			m := proto.CloneOf(s.Store.Read().Machine(name))
			m.Facts.Store = nil
			rpctest.Put(s.Fixture, m)
		}
	}

	eachShop(t, map[string]func(shop){
		"only its own command moves a volume with copies": withBackup(func(s shop) {
			s.refuses(&request{Target: "data", Host: "b"}, errs.Conflict, "volume move")
			s.wants(&request{Target: "data", Host: "a"}, "SAVED: DATA_ROLLBACK")
		}),
		"a plain volume moves": withBackup(func(s shop) {
			s.makeVolumePlain()
			s.says(restoresOn(s, "b", "b"), "It moves to b", true)
		}),
		"a lost one goes where the user says, also if that is where it was": withBackup(func(s shop) {
			s.loseVolume()
			restoresOn(s, "c", "c")
			withoutStores(s, "a")
			restoresOn(s, "a", "a")
		}),
		"a lost one needs a machine with storage": withBackup(func(s shop) {
			s.loseVolume()
			withoutStores(s, "a")
			restoresOn(s, "", "b")
			withoutStores(s, "b", "c")
			restoresOn(s, "", "a")
		}),
		"a lost plain one needs none, and its apps no deployment": withBackup(func(s shop) {
			s.makeVolumePlain()
			s.loseVolume()
			withoutStores(s, "a")
			d := proto.CloneOf(s.Store.Read().ServingDeployment(refOf("web")))
			d.Storage.Volumes = s.Store.Read().Project("shop").GetVolumes()
			rpctest.Put(s.Fixture, d)
			s.want("what is left to do", restoresOn(s, "", "a").GetTodo(), "")
		}),
	})
}

func TestHowThePresentFilesOfAPlainVolumeAreKept(t *testing.T) {
	keeps := func(want string, force bool, prepare func(shop)) func(shop) {
		return func(s shop) {
			s.makeVolumePlain()
			prepare(s)
			p := volumePlanner{s.planner(&request{Force: force})}
			p.keepVolume(s.Store.Read().Project("shop").Volume("default", "data"), "data:")

			got := ""
			for _, job := range p.plan.GetJobs() {
				got += strings.TrimPrefix(job.GetOperation().String(), "OPERATION_")
			}
			s.want("the job", got, want)
		}
	}
	onlyBlock := func(s shop) {
		s.withoutBucket()
		s.addBlock(nil)
	}

	eachShop(t, map[string]func(shop){
		"in the cluster's bucket":          keeps("WORKSPACE_BACKUP", false, func(shop) {}),
		"not if that refuses backups":      keeps("", false, shop.withoutBucket),
		"not if it leaves the volume out":  keeps("", false, shop.leaveOutVolume),
		"otherwise by the volume's block":  keeps("VOLUME_BACKUP", false, onlyBlock),
		"-force does not wait for a block": keeps("", true, onlyBlock),
	})
}
