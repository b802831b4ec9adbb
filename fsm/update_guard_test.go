package fsm

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"waypoint/api/checkpointpb"
	"waypoint/api/commandpb"
	"waypoint/api/copiespb"
	"waypoint/api/deploymentpb"
	"waypoint/api/hostnamepb"
	"waypoint/api/jobpb"
	"waypoint/api/projectpb"
	"waypoint/api/runnerpb"
	"waypoint/api/updatepb"
	"waypoint/errs"
	"waypoint/fsm/state"
	"waypoint/test/must"
)

// deployment adds one of an app, whose instances are on host "a".
func (s scene) deployment(id, app string, change func(*deploymentpb.Deployment)) *deploymentpb.Deployment {
	d := &deploymentpb.Deployment{Id: id, App: appNamed(app), Sequence: 1, Host: "a", Status: deploymentpb.Status_STATUS_SUCCEEDED}
	change(d)
	return write(s, d)
}

func TestWhatAnUpdateMayDo(t *testing.T) {
	update := func() *updatepb.Update {
		return &updatepb.Update{Id: "up", JobId: "up", Project: "shop", Workspace: "default"}
	}

	eachScene(t, map[string]func(scene){
		"it halts no database": func(s scene) {
			s.deployment("db", "db", func(d *deploymentpb.Deployment) { d.Database = true })
			halt := &commandpb.UpdateAdvance{Step: updatepb.Step_STEP_HALT, DeploymentId: "db"}
			s.wantRefusal(errs.NotFound, failure(setHalted(s.op, update(), halt)))
		},
		"a backup holds no visitors": func(s scene) {
			s.wantRefusal(errs.PermissionDenied, failure(newUpdate(s.op, s.job("backup", opBackup, nil))))
		},
		"only servers of release 0.5 let it begin on half of a backup": func(s scene) {
			s.restoring(&projectpb.Restore{Phase: phaseIncomplete})
			job := s.job("up", opUp, nil)
			s.wantRefusal(errs.Conflict, failure(newUpdate(s.op, job)))

			s.SetNodeVersion(nodeVersion7)
			must.NoError(s, failure(newUpdate(s.op, job)))
		},
		"a handover that is under way may still drop writes": func(s scene) {
			v := proto.CloneOf(s.volume())
			v.Phase = copiespb.Volume_PHASE_HANDOVER
			write(s, v)
			s.wantRefusal(errs.Conflict, checkWritesKept(s.op, update()))
		},
		"earlier versions that are restarting get their passwords back, also if the user gives up": func(s scene) {
			u := update()
			u.Phase = updatepb.Phase_PHASE_RESTARTING
			u.Sites = []*hostnamepb.Site{{App: appNamed("web"), SealedHtpasswd: []byte("sealed")}}
			abandonUpdate(s.op, write(s, u))
			s.want("the passwords", string(s.Site(appNamed("web")).GetSealedHtpasswd()), "sealed")
		},
	})
}

func TestWhereARevertRuns(t *testing.T) {
	runsOn := func(want string, change func(scene, *deploymentpb.Deployment)) func(scene) {
		return func(s scene) {
			write(s, &runnerpb.Runner{Id: "runner", Host: "a"})
			s.deployment("d", "web", func(d *deploymentpb.Deployment) { change(s, d) })
			ended := proto.CloneOf(s.job("up", opUp, nil))
			ended.RunnerId = "runner"
			s.want("the host", revertSpec(s.op, ended).GetTarget().GetHost(), want)
		}
	}

	eachScene(t, map[string]func(scene){
		"it needs no old version on that host": runsOn("", func(scene, *deploymentpb.Deployment) {}),
		"it must restore a database there":     runsOn("a", func(_ scene, d *deploymentpb.Deployment) { d.Database = true }),
		"it must remove the new version there": runsOn("a", func(_ scene, d *deploymentpb.Deployment) {
			d.Fence = &deploymentpb.Fence{JobId: "up", Attempt: 1}
		}),
		"it must start the serving version there": runsOn("a", func(s scene, d *deploymentpb.Deployment) {
			write(s, &deploymentpb.Release{Id: "r", App: d.GetApp(), Sequence: 1, DeploymentId: "d", Status: d.GetStatus()})
		}),
	})
}

// starting lets the job "up" deploy "d" with the volume "data", and returns the command that starts it.
func (s scene) starting(change func(*deploymentpb.Deployment)) *commandpb.DeploymentStart {
	fence := s.calls(s.job("up", opUp, nil))
	s.deployment("d", "web", func(d *deploymentpb.Deployment) {
		d.Status, d.Fence, d.Entrypoint = deploymentpb.Status_STATUS_RUNNING, fence, true
		d.Storage = &deploymentpb.Storage{Volumes: []*deploymentpb.Volume{{Name: "data", Id: "data", HasCopies: true}}}
		change(d)
	})
	return &commandpb.DeploymentStart{Id: "d", Fence: fence, WantsWayBack: true, CheckpointId: "c", SnapshotId: "own"}
}

func TestWhichDeploymentsGetAWayBack(t *testing.T) {
	asItIs := func(*deploymentpb.Deployment) {}
	refused := func(change func(*deploymentpb.Deployment)) func(scene) {
		return func(s scene) { s.wantRefusal(errs.Conflict, failure(deploymentStart(s.op, s.starting(change)))) }
	}
	// returnsTo checks the way back after a checkpoint with these volumes. Only the snapshot "c" exists.
	returnsTo := func(want string, volumes []*checkpointpb.Volume) func(scene) {
		return func(s scene) {
			former := proto.CloneOf(s.volume(takenSnapshot("c", copiespb.Snapshot_KIND_DEPLOYMENT)))
			former.Id, former.Name, former.Workspace = "former", "data", "elsewhere"
			write(s, former)
			s.beforeChange(volumes, "other/v1")

			must.NoError(s, failure(deploymentStart(s.op, s.starting(asItIs))))
			s.want("the snapshot", s.Deployment("d").GetWayBack().GetSnapshots()["data"], want)
		}
	}

	eachScene(t, map[string]func(scene){
		"none of another job": refused(func(d *deploymentpb.Deployment) { d.Fence = &deploymentpb.Fence{JobId: "other", Attempt: 1} }),
		"none that has served, whose writes would be lost": refused(func(d *deploymentpb.Deployment) {
			d.Status = deploymentpb.Status_STATUS_SUCCEEDED
		}),
		"none without volumes": func(s scene) {
			must.NoError(s, failure(deploymentStart(s.op, s.starting(func(d *deploymentpb.Deployment) { d.Storage = nil }))))
			s.want("it has a way back", s.Deployment("d").GetWayBack() != nil, false)
		},
		"none without a name for its snapshot": func(s scene) {
			s.volume()
			start := s.starting(asItIs)
			start.SnapshotId = ""
			s.wantRefusal(errs.AlreadyExists, failure(deploymentStart(s.op, start)))
		},
		"servers of release 0.5 note no start": func(s scene) {
			s.SetNodeVersion(nodeVersion7)
			s.volume()
			must.NoError(s, failure(deploymentStart(s.op, s.starting(asItIs))))
			s.want("it has a start", s.Deployment("d").GetStartedAt() != nil, false)
		},
		"the checkpoint has the files":             returnsTo("c", filesIn("c")),
		"the checkpoint's snapshot is gone":        returnsTo("own", filesIn("evicted")),
		"the volume was made after the checkpoint": returnsTo("own", []*checkpointpb.Volume{{Name: "data", Id: "former", SnapshotId: "c"}}),
	})
}

func TestWhatEndsAReturnOfFiles(t *testing.T) {
	returning := func(s scene, status deploymentpb.Status, hasBegun bool) {
		s.starting(func(d *deploymentpb.Deployment) {
			d.Status = status
			d.WayBack = &deploymentpb.WayBack{Begun: hasBegun, Snapshots: map[string]string{"data": "c"}}
		})
	}
	closedBy := func(newcomer *deploymentpb.Deployment, want bool) func(scene) {
		return func(s scene) {
			returning(s, deploymentpb.Status_STATUS_RUNNING, true)
			noteNewcomer(s.op, newcomer)
			s.want("the way back is closed", !state.HasWayBack(s.Deployment("d")), want)
		}
	}
	// discards checks whether the checkpoint of a failed job is of no more use, once that job has ended.
	discards := func(want bool, phase copiespb.Volume_Phase, prepare func(scene)) func(scene) {
		return func(s scene) {
			v := proto.CloneOf(s.volume())
			v.Phase, v.Handover = phase, &copiespb.Handover{OfUpdate: true, SnapshotId: "c"}
			write(s, v)
			s.beforeChange(filesIn("c"))
			prepare(s)
			s.end(s.Job("up"), jobpb.State_STATE_FAILED)
			s.want("the checkpoint is discarded", hasReturnedTo(s.op, s.Checkpoint("c")), want)
		}
	}
	const destroyed, starting = deploymentpb.Status_STATUS_DESTROYED, copiespb.Volume_PHASE_STARTING
	undone := func(s scene) { returning(s, destroyed, true) }
	mounting := &deploymentpb.Storage{MountedCopies: []string{"data"}}

	eachScene(t, map[string]func(scene){
		"another app cannot write to the volume": closedBy(&deploymentpb.Deployment{App: appNamed("mail")}, false),
		"another app mounts a volume":            closedBy(&deploymentpb.Deployment{App: appNamed("mail"), Storage: mounting}, true),
		"the app has a newer version":            closedBy(&deploymentpb.Deployment{App: appNamed("web")}, true),
		"a job returns no volume that its way back lacks": func(s scene) {
			s.volume()
			s.starting(func(*deploymentpb.Deployment) {})
			request := &copiespb.RestoreRequest{Project: "shop", Workspace: "default", Name: "data"}
			s.want("it takes a way back", returningDeployment(s.op, request) != nil, false)
		},

		"all files are back":                      discards(true, starting, undone),
		"the writer does not have the files yet":  discards(false, copiespb.Volume_PHASE_HANDOVER, undone),
		"the next job repeats the return":         discards(false, starting, func(s scene) { returning(s, deploymentpb.Status_STATUS_RUNNING, true) }),
		"the deployment has not made that return": discards(false, starting, func(s scene) { returning(s, destroyed, false) }),
		"a rollback needs the checkpoint": discards(false, starting, func(s scene) {
			undone(s)
			s.job("back", opRollback, &jobpb.Spec{Checkpoint: &jobpb.CheckpointWork{Id: "c"}})
		}),
	})
}

func TestRunningMembersFollowTheNameOfTheirDatabase(t *testing.T) {
	s := newScene(t)
	s.deployment("db", "spare", func(d *deploymentpb.Deployment) { d.Database = true })
	write(s, &deploymentpb.Instance{Id: "i", DeploymentId: "db", App: appNamed("spare"), State: deploymentpb.InstanceState_INSTANCE_STATE_ATTACHED})

	renameDatabase(s.op, proto.CloneOf(s.database("db", "spare", nil)), "db", "former")
	s.want("the instances of db", len(s.Instances(appNamed("db"), "", false)), 1)
}
